package doctor

import "mainstem/cluster/doctor/exposure"

// exposureChecks report what the settings of the members leave open.
func exposureChecks() (checks []check) {
	levels := map[exposure.Level]Level{exposure.Notice: OK, exposure.Warning: Warning}
	for _, c := range exposure.Checks() {
		run := func(x Examination) (results []result) {
			for _, m := range x.responding() {
				if m.Settings == nil {
					continue // Examination.missing reports it.
				}
				if message, level := c.Run(m.Settings); level != exposure.None {
					results = append(results, result{level: levels[level], node: m.ID, message: m.ID + ": " + message})
				}
			}
			return results
		}
		checks = append(checks, check{name: c.Name, needs: everySettings, ok: c.OK, risk: c.Risk, fix: c.Fix, run: run})
	}
	return checks
}
