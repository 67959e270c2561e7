package subs

import (
	"errors"
	"slices"

	"mainstem/stream"
)

// CheckCommand returns an error unless b is an encoded command that every replica can apply.
func CheckCommand(b []byte) error {
	c, err := DecodeCommand(b)
	if err != nil {
		return err
	}
	switch c := c.(type) {
	case Create:
		return c.check()
	case AddStreams:
		return checkNames(c.Streams...)
	case RemoveStream:
		return checkNames(c.Stream)
	case Rewind:
		return checkNames(c.Stream)
	case Skip:
		return checkNames(c.To.Stream)
	case Fetch:
		return c.check()
	case SetPatterns:
		if normal, rej := c.Patterns.Normalised(); rej != nil || len(normal.Include) == 0 || !normal.Equal(c.Patterns) {
			return errors.New("subs: the patterns are missing or not normalised")
		}
	case SetLease:
		if !isLeaseTTL(c.TTL) {
			return errors.New("subs: the lease period is out of range")
		}
	case SetWebhook:
		if rej := CheckURL(c.URL); rej != nil {
			return rej
		}
	case Ack:
		for _, a := range c.Acks {
			if err := checkNames(a.Stream); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *Fetch) check() error {
	if _, rej := ParseWorker(c.Worker); rej != nil {
		return rej
	}
	if len(c.Acks) > StreamsMax {
		return errors.New("subs: a fetch has too many acknowledgements")
	}
	for _, a := range c.Acks {
		if a.Token == 0 || len(a.Error) > ErrorBytesMax || a.Keep && a.Error != "" || a.RetryAfter < 0 || a.RetryAfter > RetryAfterMax {
			return errors.New("subs: an acknowledgement of a lease is invalid")
		}
		if err := checkNames(a.Stream); err != nil {
			return err
		}
	}
	return nil
}

func (c *Create) check() error {
	if _, rej := ParseID(string(c.ID)); rej != nil {
		return rej
	}
	normal := c.Config
	normal.Streams = slices.Clone(normal.Streams)
	if rej := normal.Normalise(); rej != nil {
		return rej
	}
	if normal.Hash() != c.Config.Hash() {
		return errors.New("subs: the configuration is not normalised")
	}
	if c.Config.Kind == PullWake {
		if err := checkNames(c.Config.WakeStream); err != nil {
			return err
		}
	}
	return checkNames(c.Config.Streams...)
}

// checkNames returns an error unless every name is in its canonical form.
func checkNames(names ...stream.Name) error {
	for _, name := range names {
		if err := stream.CheckName(string(name)); err != nil {
			return err
		}
	}
	return nil
}
