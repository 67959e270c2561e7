package migrate

import (
	"context"
	"errors"

	"mainstem/client"
)

// Compare reports whether the existing stream with the name of s lacks some of its data or its close. It returns a
// *ConflictError if that stream is not a beginning of s. It changes nothing.
func (s Stream) Compare(ctx context.Context, target *client.Client) (isIncomplete bool, err error) {
	_, isIncomplete, err = s.complete(ctx, target, nil)
	return isIncomplete, err
}

// Complete is Compare, and adds what is missing. It calls permit before each change, and returns the tail. The stream keeps its
// lifetime and its retention, which can be newer than those of s. It keeps any labels that it has, unless Complete closes it.
func (s Stream) Complete(ctx context.Context, target *client.Client, permit func() error) (tail string, wasIncomplete bool, err error) {
	return s.complete(ctx, target, permit)
}

// complete changes nothing if permit is nil.
func (s Stream) complete(ctx context.Context, target *client.Client, permit func() error) (tail string, isIncomplete bool, err error) {
	c := streamCopy{target: target, info: client.Info{Name: s.Name, ContentType: s.Options.ContentType},
		targetOffset: client.Start, appended: func(int) {}}
	switch c.existing, err = target.Head(ctx, s.Name); {
	case err != nil:
		return "", false, err
	case mediaTypeOf(c.existing.ContentType) != mediaTypeOf(s.Options.ContentType):
		return "", false, existsError(s.Name, " with another content type")
	case c.existing.Earliest != "":
		return "", false, existsError(s.Name, ", and cannot be compared because it was trimmed")
	}
	change := func(do func() error) error {
		if isIncomplete = true; permit == nil {
			return nil
		}
		if err := permit(); err != nil {
			return err
		}
		return do()
	}
	c.batcher = newBatcher(s.Options.ContentType, uint64(s.Options.RetentionBytes), func(body []byte) error {
		return change(func() error { return c.append(ctx, body) })
	})
	if err := c.readTarget(ctx); err != nil {
		return "", false, err
	}
	end, err := s.eachPart(c.batcher, func(content []byte) error { return c.store(ctx, content) })
	switch {
	case errors.Is(err, errDiffers):
		return "", false, existsError(s.Name, " with other data")
	case err != nil:
		return "", false, err
	case len(c.unmatched) > 0 || c.existing.Closed && !end.Closed:
		return "", false, &ConflictError{Name: s.Name, State: ", and has later changes", HasAllData: true}
	case end.isHiddenBy(c.existing):
		return "", false, existsError(s.Name, " as a complete stream, although the writer of the original has failed")
	case c.existing.Closed:
		end.reportLosses(c.existing, s.Losses)
		s.comparePolicy(c.existing)
		return c.targetOffset, false, nil
	}
	if end.Closed { // The labels of an earlier copy can describe a writer that has ended since.
		end.Labels = labelChange(c.existing.Labels, withChange(s.Options.Labels, end.Labels))
		err = change(func() error { return s.closeExisting(ctx, target, end, c.targetOffset) })
		return c.targetOffset, isIncomplete, err
	}
	s.comparePolicy(c.existing)
	if c.existing.Labels == "" && s.Options.Labels != "" {
		err = change(func() error {
			_, err := target.SetLabels(ctx, s.Name, s.Options.Labels)
			return err
		})
	}
	return c.targetOffset, isIncomplete, err
}

// closeExisting compares the policy only after the close, which can replace the lifetime.
func (s Stream) closeExisting(ctx context.Context, target *client.Client, end End, tail string) error {
	if err := end.close(ctx, target, s.Name, tail, s.Losses); err != nil {
		return err
	}
	if closed, err := target.Head(ctx, s.Name); err == nil { // The copy is complete in any case.
		s.comparePolicy(closed)
	}
	return nil
}

// comparePolicy warns if an existing stream expires or is trimmed differently from s.
func (s Stream) comparePolicy(existing client.Info) {
	if showsPolicy(existing) && policyOf(existing) != policyIn(s.Options) {
		s.Losses.Report(otherPolicy, s.Name)
	}
}
