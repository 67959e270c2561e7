package stream

import (
	"strconv"
	"strings"
)

// delete removes a stream and at most ForkSourcesMax of its sources.
func (d *decision) delete(c Delete) (Outcome, *Rejection) {
	s, rej := d.matching(c.Name, c.If)
	if rej != nil {
		return Outcome{}, rej
	}
	out := Outcome{Next: s.Tail(), Closed: s.Closed}
	d.deleteOrKeepForForks(c.Name, s)
	return out, nil
}

// deleteOrKeepForForks deletes a stream. If forks refer to it, it becomes a soft-deleted stream and
// keeps the data that they inherit. If not, its data is removed, and so are
// the soft-deleted sources that were kept only for this stream (§4.2).
//
// A chain from before BoundsFeatureLevel can have any length. The first source beyond ForkSourcesMax
// therefore enters the expiry index, and the next command continues with it.
func (d *decision) deleteOrKeepForForks(name Name, s *State) {
	soft := *s
	soft.SoftDeleted = true
	d.dropForgottenIDs(&soft)
	if s.ForkCount > 0 {
		soft.Deadline, soft.IndexedDeadline, soft.TrimAt = 0, 0, 0
		soft.Lease, soft.Labels = s.Lease.ended(), ""
		if soft.IsCompacted() {
			soft.editCompaction().DueAt = 0
		}
		d.keepOnlyInherited(&soft)
		d.put(name, soft)
		return
	}
	for sources, fork := 0, *s; ; sources++ {
		d.drop(name, fork.Incarnation)
		if fork.Origin == nil {
			return
		}
		name = fork.Origin.SourceName(d.stream)
		source := *d.stream(name)
		d.removeFork(&source, &fork)
		if fork.HasCopy() {
			d.change.Copies = append(d.change.Copies, CopyChange{fork.Copy("", &source), true})
		}
		unused := source.SoftDeleted && source.ForkCount == 0
		if unused && (sources < ForkSourcesMax || !d.isBounded()) {
			fork = source
			continue
		}
		if unused {
			source.IndexedDeadline = 1
		}
		d.keepOnlyInherited(&source)
		d.put(name, source)
		if !source.SoftDeleted { // Its trims have released nothing while it had forks.
			d.releaseTrimmedPin(&source)
		}
		return
	}
}

// retiredPrefix begins the last segment of a retired name. ParseName escapes it, so no client can use such a name.
const retiredPrefix = "#"

// retiredName returns the name of an erased stream after a new stream has taken its first name. The erased
// stream remains for its forks, which can inherit data from its sources. The name lies below the first one, so
// the stream still counts for the quotas of its folders.
func retiredName(first Name, incarnation uint64) Name {
	return first + "/" + RetiredName(incarnation)
}

// RetiredName returns the name that an erased stream gets below feature level 8, after a new stream has taken its name.
func RetiredName(incarnation uint64) Name {
	return Name(retiredPrefix + strconv.FormatUint(incarnation, 10))
}

// IsRetired reports whether n is the name of an erased stream whose first name a new stream has taken.
func (n Name) IsRetired() bool {
	lastSegment := string(n[strings.LastIndexByte(string(n), '/')+1:])
	number, ok := strings.CutPrefix(lastSegment, retiredPrefix)
	if ok {
		_, ok = ParseInteger(number)
	}
	return ok
}

// CurrentName returns the name under which an existing stream is stored, given its first name.
func CurrentName(first Name, incarnation uint64, lookUp func(Name) *State) Name {
	if s := lookUp(first); s != nil && s.Incarnation == incarnation {
		return first
	}
	if name := retiredName(first, incarnation); lookUp(name) != nil {
		return name
	}
	return RetiredName(incarnation)
}

// SourceName returns the name under which the source is stored.
func (o *Origin) SourceName(lookUp func(Name) *State) Name {
	return CurrentName(o.Source, o.SourceIncarnation, lookUp)
}

// retireIfErased frees the name of an erased stream. Otherwise, a client that may only read a stream
// could block its name with a fork.
func (d *decision) retireIfErased(name Name) {
	if s := d.unexpired(name); s != nil && s.SoftDeleted && d.isBounded() && d.view.ErasedTo(s.Incarnation) == AllErased {
		retired := retiredName(name, s.Incarnation)
		if d.view.FeatureLevel() < retiredInFolderFeatureLevel {
			retired = RetiredName(s.Incarnation)
		}
		d.put(retired, *s)
		d.set(StreamChange{Name: name, Removed: true})
	}
}
