package doctor

import (
	"fmt"
	"slices"

	"mainstem/cluster/vitals"
)

// refusalChecks name the busiest and the most refused clients, if they are known. Their level is OK, because a share that
// stops one client works as intended, and so does a revoked key. Otherwise, each user could make the doctor fail.
func refusalChecks(x Examination) (checks []check) {
	if x.Refused != nil {
		checks = append(checks, check{name: "refusals", run: checkRefusals, ok: "no limit has refused a request in the last " + topTime()})
	}
	if x.Top != nil {
		checks = append(checks,
			check{name: "backends", run: checkBackends, ok: "no known backend was denied access in the last " + topTime(),
				risk: "this client cannot do its work, unless it has renewed its credential since",
				fix: "if the client should have access, give it a valid credential with the right permissions; " +
					"`mainstem auth check` explains a credential"},
			check{name: "traffic", run: checkTraffic, ok: "no client has sent a request in the last " + topTime()})
	}
	return checks
}

func checkRefusals(x Examination) (results []result) {
	rows := x.Refused
	if x.Top != nil {
		rows = slices.Concat(rows, x.Top.Lists[vitals.RefusedRequests])
	}
	for _, r := range rows {
		results = append(results, okay("%s in the last %s", r, topTime()))
	}
	if x.Top != nil && (x.Top.IsCut(vitals.RefusedByLimits) || x.Top.IsCut(vitals.RefusedRequests)) {
		results = append(results, okay("there were more refusals; only the highest counts are shown"))
	}
	return results
}

func checkBackends(x Examination) (results []result) {
	for _, row := range x.Top.Lists[vitals.RefusedBackends] {
		r := okay("%s in the last %s", row, topTime())
		r.isNotice = true
		results = append(results, r)
	}
	if x.Top.IsCut(vitals.RefusedBackends) {
		r := okay("more backends were denied access; only the %d highest counts are shown", len(results))
		r.isNotice, r.risk = true, "a backend that has stopped after its first refusal can be missing from this list"
		results = append(results, r.withFix("check that the backends whose credentials you have changed still work"))
	}
	return results
}

func checkTraffic(x Examination) []result {
	clients := x.Top.Lists[vitals.BusyClients]
	if len(clients) == 0 {
		return nil
	}
	return []result{okay("the busiest client is %s, with %d %% of the requests in the last %s; `mainstem top` shows more",
		clients[0].QuotedName(), x.Top.Percent(clients[0]), topTime())}
}

func topTime() string { return fmt.Sprintf("%.0f minutes", vitals.TopTime.Minutes()) }
