package doctor

import (
	"fmt"

	"mainstem/cluster/vitals"
)

// refusalChecks lists the most refused clients, if they are known.
func refusalChecks(x Examination) []check {
	if x.Refused == nil {
		return nil
	}
	return []check{{name: "refusals", run: checkRefusals, ok: "no limit has refused a request in the last " + refusalsTime()}}
}

// checkRefusals has the level OK, because a share that stops one client works as intended. Otherwise, each user could
// make the doctor fail.
func checkRefusals(x Examination) (results []result) {
	for _, r := range x.Refused {
		results = append(results, okay("%s in the last %s", r, refusalsTime()))
	}
	return results
}

func refusalsTime() string { return fmt.Sprintf("%.0f minutes", vitals.RefusalsTime.Minutes()) }
