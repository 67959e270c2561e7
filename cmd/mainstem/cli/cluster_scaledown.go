package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mainstem/cluster"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/internal/tasks"
)

const (
	scaleDownPause   = time.Second // after a failed request
	scaleDownTimeout = 2 * time.Minute
	// conflictsMax is the number of conflicts in a row after which the command fails. Fewer can be
	// the result of an outdated list of members.
	conflictsMax = 3
)

// scaleDown selects the members whose IDs consist of a prefix and a number that is not below size.
type scaleDown struct {
	prefix string
	size   int
	pause  time.Duration

	readReplicas bool // select only read replicas
}

func (n *nodeClient) scaleDownCommand() *cobra.Command {
	s := scaleDown{pause: scaleDownPause}
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "scale-down --prefix PREFIX --to NUMBER",
		Short: "Remove the highest-numbered members",
		Long: "Remove members whose IDs end in a number, such as the pods of a StatefulSet, until the given number of " +
			"members remains. The highest number is removed first. Run this command before you stop the nodes: a " +
			"member that is only stopped still counts for the quorum. You can repeat the command; it does nothing " +
			"if no such member exists.",
		Example: "  # Removes mainstem-4 and mainstem-3:\n  mainstem cluster scale-down --prefix mainstem- --to 3",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			none := s.size == 0 && s.readReplicas && cmd.Flags().Changed("to")
			if s.prefix == "" || s.size < 1 && !none {
				return errors.New("scale-down needs --prefix, and a --to of 1 or more; --read-replicas also permits 0")
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
			defer cancel()
			return n.scaleDown(ctx, s)
		},
	}
	cmd.Flags().StringVar(&s.prefix, "prefix", "", "`PREFIX` of the node IDs, before the number, such as mainstem-")
	cmd.Flags().IntVar(&s.size, "to", 0, "`NUMBER` of members that remain")
	cmd.Flags().BoolVar(&s.readReplicas, "read-replicas", false, "remove only read replicas; --to can then be 0")
	cmd.Flags().DurationVar(&timeout, "timeout", scaleDownTimeout, "time limit")
	return cmd
}

// scaleDown removes the selected members one by one. It repeats requests that failed, and returns
// an error if a removal is rejected.
func (n *nodeClient) scaleDown(ctx context.Context, s scaleDown) error {
	conflicts := 0
	var lastErr error
	for {
		selected, err := n.selectMembers(ctx, s)
		if err == nil && len(selected) == 0 {
			return n.printDone(fmt.Sprintf("there is no member %s%d or above", s.prefix, s.size))
		}
		if err == nil {
			err = n.remove(ctx, selected[0])
		}
		if err == nil {
			conflicts = 0
			continue
		}
		if rejected, ok := errors.AsType[*statusError](err); ok && rejected.status < http.StatusInternalServerError {
			if conflicts++; conflicts == conflictsMax || rejected.status != http.StatusConflict {
				return err
			}
		}
		if ctx.Err() == nil {
			lastErr = err
		}
		if tasks.Sleep(ctx, s.pause) != nil {
			return fmt.Errorf("the time limit has passed: %w", cmp.Or(lastErr, err))
		}
	}
}

func (n *nodeClient) remove(ctx context.Context, id string) error {
	return n.change(ctx, http.MethodDelete, memberPath(id), nil, "removed "+id)
}

// selectMembers returns the IDs of the members to remove, the highest number first.
func (n *nodeClient) selectMembers(ctx context.Context, s scaleDown) ([]string, error) {
	body, err := n.request(ctx, http.MethodGet, wire.MembersPath, nil)
	if err != nil {
		return nil, err
	}
	var members []cluster.Member
	if err := json.Unmarshal(body, &members); err != nil {
		return nil, fmt.Errorf("decode the response: %w", err)
	}
	if len(members) == 0 {
		return nil, fmt.Errorf("%s does not belong to a cluster yet", n.urls[0])
	}
	return s.selectFrom(members), nil
}

func (s scaleDown) selectFrom(members []cluster.Member) (ids []string) {
	numbers := map[string]int{}
	for _, m := range members {
		digits, hasPrefix := strings.CutPrefix(m.NodeID, s.prefix)
		number, err := strconv.Atoi(digits)
		if !hasPrefix || err != nil || digits != strconv.Itoa(number) || number < s.size || s.readReplicas && !m.ReadReplica {
			continue
		}
		numbers[m.NodeID] = number
		ids = append(ids, m.NodeID)
	}
	slices.SortFunc(ids, func(a, b string) int { return cmp.Compare(numbers[b], numbers[a]) })
	return ids
}
