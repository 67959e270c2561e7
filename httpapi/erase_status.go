package httpapi

import (
	"context"
	"time"

	"mainstem/httpapi/problem"
)

// EraseProgress reports where the data of an erased folder can still be.
type EraseProgress interface {
	// EraseStatus returns the status of the stream.Purge with an ID, or for 0, of the last one. It does not
	// set Complete. ok is false if there is no such purge.
	EraseStatus(ctx context.Context, id uint64) (status EraseStatus, ok bool, err error)
}

// EraseStatus is the body of GET /v1/streams?erase_id=ID.
type EraseStatus struct {
	ID           uint64        `json:"erase_id"` // a log index: backups with a lower one can contain the data
	RequestedAt  time.Time     `json:"requested_at"`
	Complete     bool          `json:"complete"`
	Members      []EraseMember `json:"members"`
	TierComplete bool          `json:"tier_complete"`
	Holds        []string      `json:"holds"` // of the backups that can keep objects with the data in the tier
	// Quarantines are the IDs of the members with a directory quarantine-TIME, which can contain the data.
	Quarantines []string `json:"quarantines,omitempty"`
}

// EraseMember is the progress of one member.
type EraseMember struct {
	NodeID    string `json:"node_id"`
	Reachable bool   `json:"reachable"`
	Complete  bool   `json:"complete"`
}

func (s *Server) eraseStatus(ctx context.Context, id uint64) (status EraseStatus, err error) {
	ok := false
	if s.cfg.EraseProgress != nil {
		if status, ok, err = s.cfg.EraseProgress.EraseStatus(ctx, id); err != nil {
			return status, err
		}
	}
	if !ok {
		return status, problem.EraseNotFound
	}
	status.Complete = status.TierComplete && len(status.Members) > 0
	for _, m := range status.Members {
		status.Complete = status.Complete && m.Complete
	}
	return status, nil
}
