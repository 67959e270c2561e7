package cluster

import "mainstem/internal/conditions"

// Concern is the short form of a condition of a limit or a task in the status.
type Concern struct {
	Name    string `json:"name"`           // the setting of the limit, or the task
	Node    string `json:"node,omitempty"` // "" if it is about the cluster
	State   string `json:"state"`          // near, reached or stuck
	Message string `json:"message"`
	Fix     string `json:"fix"`
}

func concernsOf(standing []conditions.Condition) (concerns []Concern) {
	states := map[string]string{conditions.LimitNear.Name: "near", conditions.LimitReached.Name: "reached", conditions.TaskStuck.Name: "stuck"}
	for _, c := range standing {
		if state := states[c.Kind]; state != "" {
			concerns = append(concerns, Concern{Name: c.Subject, Node: c.Node, State: state, Message: c.Message, Fix: c.Fix})
		}
	}
	return concerns
}
