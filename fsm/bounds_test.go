package fsm_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/fsm"
	"mainstem/storage"
	"mainstem/stream"
	"mainstem/stream/subs"
	"mainstem/test/tiers"
)

// bound is the work that the comment of a command permits, in addition to the globals and the size of the
// command. Each key can have keyBytes.
type bound struct {
	reads, writes int // keys
	records       int // reads of a whole record
	copied        int // stored bytes that the command does not contain
	// visits are the streams whose links the command reads in addition, because the machine caches them together.
	visits firstStreams
	// random prepares the state, and returns a stream.Command, a subs.Command or a stream.TierOperation.
	random func(w *largeState) any
}

// firstStreams are the first streams whose names have a prefix.
type firstStreams struct {
	prefix string
	count  int
}

const (
	keyBytes = 512

	stateKeys   = 8                            // a state with its last record or its indexes
	dropKeys    = stateKeys + 2*4*64           // Storage counts and then deletes up to 64 keys of four kinds.
	removalKeys = 4 * stream.ForkSourcesMax    // The sources in a largeState have no data.
	linkKeys    = 6                            // a link with the state of its stream, and one removed link
	updateKeys  = 4 * subs.ImmediateUpdatesMax // the subscriptions of an append, with their links and queues
	blockKeys   = 2 * stream.BlockDepthMax     // the folders of a name
	stepLinks   = 256
	stepRows    = 4096
	journalKeys = 128 * storage.JournalPages

	heldProducers = 16
)

func streamBounds() map[string]bound {
	const appendKeys, copyKeys = stateKeys + updateKeys, 64 * 2 * stateKeys
	const createKeys = stateKeys + appendKeys + blockKeys
	return map[string]bound{
		"stream.Create": {reads: createKeys, writes: stateKeys + appendKeys, records: 4, copied: 4 << 10, random: func(w *largeState) any {
			return []stream.Create{
				create(w.newName()+stream.Name(strings.Repeat("%2F", 70*w.IntN(2))), "x"), forkOf(w.newName(), w.anyName(), nil, 0),
				forkOf(w.newName(), "wide", &stream.Offset{}, 1<<w.IntN(18)), forkOf(w.newName(), "wide", &stream.Offset{}, 100_000),
			}[w.IntN(4)]
		}},
		"stream.Append": {reads: appendKeys, writes: appendKeys, records: 1, random: func(w *largeState) any {
			return producedBy(w.anyName(), string(w.newName()))
		}},
		"stream.Delete": {reads: dropKeys + removalKeys, writes: dropKeys + removalKeys, random: func(w *largeState) any {
			return stream.Delete{Name: w.firstExisting("long/0", "long/1", "chain")}
		}},
		"stream.Expire": {reads: dropKeys + removalKeys, writes: dropKeys + removalKeys, random: func(w *largeState) any {
			name := w.leased()
			w.now = w.now.Add(time.Second)
			return stream.Expire{Name: name}
		}},
		"stream.Erase": {reads: dropKeys + copyKeys, writes: dropKeys + copyKeys, random: func(w *largeState) any {
			if w.state("forked").Earliest == 0 || w.IntN(2) == 0 { // A repetition must not search the copies again.
				return stream.Erase{Name: "forked"}
			}
			name := w.newName()
			w.applyCounted(create(name, "x"), forkOf(w.newName(), name, &stream.Offset{}, 1), stream.Delete{Name: name})
			return stream.Erase{Name: name}
		}},
		"stream.ContinueErase": {reads: copyKeys, writes: copyKeys, random: func(*largeState) any { return stream.ContinueErase{} }},
		"stream.Trim": {reads: dropKeys, writes: dropKeys, random: func(w *largeState) any {
			to := w.state("long/2").OffsetAt(uint64(w.IntN(many)))
			return stream.Trim{Name: "long/2", To: &to}
		}},
		"stream.ClearUnreadable": {reads: dropKeys, writes: dropKeys, random: func(w *largeState) any {
			name := w.newName()
			end := w.applyCounted(create(name, "x"), add(name, "y"))[0].Outcome.Next
			w.applyCounted(stream.Trim{Name: name, To: &end})
			return stream.ClearUnreadable{Name: name, Range: stream.Range{To: end.Pos}}
		}},
		"stream.Touch": {reads: stateKeys, writes: stateKeys, random: func(w *largeState) any {
			name := w.leased()
			w.now++
			return stream.Touch{Name: name}
		}},
		"stream.SetPolicy": {reads: stateKeys, writes: stateKeys, random: func(w *largeState) any {
			return stream.SetPolicy{Name: w.leased(), Parts: stream.PartLifetime | stream.PartRetentionAge,
				Policy: stream.Policy{Lifetime: stream.TTLOf(time.Hour), Retention: stream.Retention{Age: 1}}}
		}},
		"stream.SetLabels": {reads: stateKeys, writes: stateKeys, copied: stream.WillBytesMax, random: func(w *largeState) any {
			return stream.SetLabels{Name: w.leased(), Labels: "title=a"}
		}},
		"stream.RenewLease": {reads: stateKeys, writes: stateKeys, copied: stream.WillBytesMax, random: func(w *largeState) any {
			return stream.RenewLease{Name: w.leased()}
		}},
		"stream.ExpireLease": {reads: appendKeys, writes: appendKeys, copied: stream.WillBytesMax, random: func(w *largeState) any {
			name := w.leased()
			return stream.ExpireLease{Name: name, Version: w.state(name).LeaseVersion(), Term: 1}
		}},
		"stream.Compact": {reads: 3*stepRows + dropKeys, writes: 3*stepRows + dropKeys, records: 4, random: func(w *largeState) any {
			return stream.Compact{Name: "s", DeleteRetention: stream.Time(w.IntN(2)) << 40}
		}},
		"stream.OpenSession": {writes: 1 + stream.SessionsMax, random: func(*largeState) any { return stream.OpenSession{} }},
		"stream.RepairClock": {writes: stream.SessionsMax, random: func(w *largeState) any {
			w.now = w.now.Add(time.Hour)
			w.must(stream.OpenSession{})
			w.now = w.now.Add(-time.Hour)
			return stream.RepairClock{}
		}},
		"stream.BlockFolder": {reads: 5, writes: 6, random: func(w *largeState) any {
			return blockOf(fmt.Sprint("blocked/", w.IntN(4), "/"), 1+uint64(w.IntN(100)), fmt.Sprint(w.IntN(2)))
		}},
		"stream.UnblockFolder": {reads: 3, writes: 4, random: func(w *largeState) any {
			w.applyCounted(blockOf("lifted/", 60, "ann"))
			return stream.UnblockFolder{Folder: stream.DigestOf("lifted/")}
		}},
		"stream.AgeProducers": {writes: stateKeys + journalKeys, random: func(w *largeState) any {
			var appends []stream.Command
			for number := range 2 * journalKeys {
				appends = append(appends, temporary(add("journal", "x"), number, w.index))
			}
			w.applyAt(stream.FeatureLevel, slices.Insert(appends, 0, stream.Command(create("journal", "")))...)
			w.now = w.now.Add(stream.TemporaryProducerLifetime)
			return stream.AgeProducers{}
		}},
		"stream.DropProducers": {reads: stateKeys + 1, writes: stateKeys + 1, random: func(w *largeState) any {
			return stream.DropProducers{Name: "held", IDs: []string{temporaryID(w.IntN(heldProducers))}}
		}},
		"stream.Branch":            {writes: 1, random: func(*largeState) any { return stream.Branch{Skip: 1} }},
		"stream.ContinueNumbering": {random: func(*largeState) any { return stream.ContinueNumbering{} }},
		"stream.Probe":             {random: func(*largeState) any { return stream.Probe{} }},
		"stream.ChecksumRange":     {random: func(*largeState) any { return stream.ChecksumRange{Bytes: 1 << 30} }},
		"stream.Purge":             {reads: 1, writes: 1, random: func(*largeState) any { return stream.Purge{} }},
		"stream.AdvancePurge": {reads: 1, writes: 1, random: func(w *largeState) any {
			w.applyCounted(stream.Purge{}) // Without IsComplete, it adds the work of ReclaimExtents.
			return stream.AdvancePurge{ID: 1 << 40, IsComplete: true}
		}},
	}
}

func subscriptionBounds() map[string]bound {
	const named, search = subs.StreamsMax * linkKeys, 4 * stepLinks * linkKeys
	const moved = 3 * subs.StreamsMax // a link, and its old and its new entry in the queue
	searched, linked := firstStreams{"s/", 4 * stepLinks}, firstStreams{"fork/", stepLinks}
	one := func(random func(*largeState) any) bound { return bound{writes: 1, random: random} }
	return map[string]bound{
		"subs.Create": {reads: 4 * named, writes: named, random: func(w *largeState) any {
			w.serial++
			return subs.Create{ID: subs.ID(fmt.Sprint("new", w.serial)), Quota: subs.Quota{PerStream: 100},
				Config: subs.Config{Kind: subs.PullWake, WakeStream: "wakes", Pattern: "s/*", Streams: w.someNames()}}
		}},
		"subs.AddStreams": {reads: 4 * named, writes: named, random: func(w *largeState) any {
			return subs.AddStreams{ID: "u0", Streams: w.someNames(), Quota: subs.Quota{PerStream: 100}}
		}},
		"subs.RemoveStream": {reads: stateKeys + updateKeys, writes: linkKeys, random: func(w *largeState) any {
			return subs.RemoveStream{ID: subs.ID(fmt.Sprint("u", w.IntN(many))), Stream: "popular"}
		}},
		"subs.Continue": {reads: stepLinks * linkKeys, visits: linked, writes: stepLinks * linkKeys, random: func(w *largeState) any {
			w.serial++
			out, _ := w.decide(subs.Create{ID: subs.ID(fmt.Sprint("new", w.serial)), Config: subs.Config{Kind: subs.Webhook, Pattern: "fork/*"}})
			return subs.Continue{Number: out.Number}
		}},
		"subs.UpdateSubscriptions": {reads: stepLinks * linkKeys, writes: stepLinks * linkKeys, random: func(w *largeState) any {
			w.must(add("popular", "x"))
			return subs.UpdateSubscriptions{Stream: "popular"}
		}},
		"subs.Ack": {reads: stateKeys + updateKeys, writes: linkKeys, records: 2, random: func(w *largeState) any {
			s := w.awake("hook")
			c := subs.Ack{Number: s.Number, Generation: s.Generation, WakeID: s.WakeID, WebhookResponse: true}
			for _, end := range w.wideEnds {
				c.Acks = append(c.Acks, subs.Cursor{Stream: "wide", Offset: end})
			}
			return c
		}},
		"subs.StartWake": {reads: search, visits: searched, writes: stateKeys + moved, random: func(w *largeState) any {
			return subs.StartWake{Number: w.idle("all").Number, WakeID: "w"}
		}},
		"subs.Claim": {reads: search, visits: searched, writes: stateKeys + moved, random: func(w *largeState) any {
			return subs.Claim{ID: w.idle("all").ID, Worker: "worker", WakeID: "w"}
		}},
		"subs.Rewind": {reads: stateKeys + updateKeys, writes: linkKeys, records: 2, random: func(w *largeState) any {
			return subs.Rewind{ID: "hook", Stream: "wide", To: &w.wideEnds[0]}
		}},
		"subs.Skip": {reads: stateKeys + updateKeys, writes: linkKeys, records: 2, random: func(w *largeState) any {
			w.decide(subs.Rewind{ID: "hook", Stream: "wide", To: &w.wideEnds[0]})
			return subs.Skip{ID: "hook", To: subs.Cursor{Stream: "wide", Offset: w.wideEnds[1]}}
		}},
		// A fetch runs the timers too. It rewrites the links that it settles, those that it leases, and the suspects that it passes.
		"subs.Fetch": {reads: (2 + 4) * named, writes: 3 * moved, random: func(w *largeState) any { return w.busyWorker() }},
		"subs.RunDeadlines": {reads: 2 * named, writes: 2 * moved, random: func(w *largeState) any {
			c := w.busyWorker()
			w.now = w.now.Add(time.Minute)
			return subs.RunDeadlines{Number: c.Number}
		}},
		"subs.RewindAll": one(func(w *largeState) any { return subs.RewindAll{ID: subs.ID(fmt.Sprint("u", 1+w.IntN(many)))} }),
		"subs.SetPaused": one(func(*largeState) any { return subs.SetPaused{ID: "u1", IsPaused: true} }),
		"subs.SetLease":  one(func(*largeState) any { return subs.SetLease{ID: "u1", TTL: time.Minute} }),
		"subs.SetPatterns": one(func(w *largeState) any {
			w.serial++
			id := subs.ID(fmt.Sprint("new", w.serial))
			w.subscribe(id, subs.Config{Kind: subs.PullWake, Pattern: "none/*", WakeStream: "wakes"})
			return subs.SetPatterns{ID: id, Patterns: subs.Patterns{Include: []string{"other/*"}}}
		}),
		"subs.SetWebhook": one(func(w *largeState) any { return subs.SetWebhook{ID: "hook", URL: "https://h/" + string(w.newName())} }),
		"subs.Release": one(func(w *largeState) any {
			s := w.awake("all")
			return subs.Release{Number: s.Number, Token: s.Generation, Generation: s.Generation, WakeID: s.WakeID}
		}),
		"subs.RetryDelivery": {reads: 2 * (stateKeys + updateKeys), writes: 1 + 2*3, random: func(w *largeState) any { // The subscription has two links.
			s := w.awake("hook")
			w.now++
			return subs.RetryDelivery{Number: s.Number, Generation: s.Generation, WakeID: s.WakeID}
		}},
		"subs.Delivered": one(func(w *largeState) any {
			s := w.awake("hook")
			return subs.Delivered{Number: s.Number, Generation: s.Generation, WakeID: s.WakeID}
		}),
		"subs.DeliveryFailed": one(func(w *largeState) any {
			s := w.awake("hook")
			return subs.DeliveryFailed{Number: s.Number, Generation: s.Generation, WakeID: s.WakeID}
		}),
		"subs.ExpireLease": one(func(w *largeState) any {
			s := w.awake("hook")
			w.now = s.LeaseUntil
			return subs.ExpireLease{Number: s.Number, Generation: s.Generation}
		}),
		"subs.Delete": one(func(w *largeState) any { return subs.Delete{ID: subs.ID(fmt.Sprint("u", 1+w.IntN(many)))} }),
		"subs.PutKey": {writes: 1, copied: subs.KeysMax * keyBytes, random: func(w *largeState) any {
			return subs.PutKey{Key: subs.Key{Kid: string(w.newName())}, Rotate: true}
		}},
	}
}

// tierBounds include the state of the tier, which each operation writes.
func tierBounds() map[string]bound {
	const holds, extentKeys = 256, 6 // A largeState has few holds.
	return map[string]bound{
		"stream.RecordObject": {reads: stream.ObjectExtentsMax * extentKeys, writes: 3*stream.ObjectExtentsMax + 2, random: func(w *largeState) any {
			first := w.IntN(many - stream.ObjectExtentsMax)
			return w.object(1+w.IntN(stream.ObjectExtentsMax), func(i int) (stream.Name, uint64) { return crowdName(first + i), 0 })
		}},
		"stream.ReclaimExtents": {reads: 512 * extentKeys, writes: 512*3 + 2, random: func(*largeState) any { return stream.ReclaimExtents{} }},
		"stream.RecallExtent": {reads: extentKeys, writes: extentKeys, random: func(w *largeState) any {
			c := w.archived()
			w.must(tierOf(stream.SetTierMode{Mode: stream.TierOff}))
			return stream.RecallExtent{Span: c.Extents[0].Span, Data: []byte("x")}
		}},
		"stream.ForgetObjects": {reads: holds + stream.ForgetObjectsMax, writes: 1 + stream.ForgetObjectsMax, random: func(w *largeState) any {
			c := w.archived()
			w.apply(stream.Delete{Name: c.Extents[0].Name}, tierOf(stream.ReclaimExtents{}))
			return stream.ForgetObjects{IDs: []stream.ObjectID{c.ID}}
		}},
		"stream.ClaimStore": {reads: holds, writes: holds, random: func(w *largeState) any {
			return stream.ClaimStore{Owner: fmt.Sprint(w.IntN(2)), Token: "t"}
		}},
		"stream.DropClaim":    {reads: holds, writes: holds, random: func(*largeState) any { return stream.DropClaim{Token: "t"} }},
		"stream.HoldObjects":  {reads: holds, writes: 2, random: func(w *largeState) any { return stream.HoldObjects{ID: string(w.newName())} }},
		"stream.SealHold":     {reads: holds, writes: 2, random: func(w *largeState) any { return stream.SealHold{ID: w.hold()} }},
		"stream.ReleaseHold":  {writes: 2, random: func(w *largeState) any { return stream.ReleaseHold{ID: w.hold()} }},
		"stream.ConfirmStore": {writes: 2, random: func(*largeState) any { return stream.ConfirmStore{Node: "n", Token: "t"} }},
		"stream.BeginUploads": {writes: 1, random: func(*largeState) any { return stream.BeginUploads{} }},
		"stream.SetTierMode":  {writes: 1, random: func(w *largeState) any { return stream.SetTierMode{Mode: stream.TierMode(w.IntN(3))} }},
	}
}

func allBounds() map[string]bound {
	all := streamBounds()
	maps.Copy(all, subscriptionBounds())
	maps.Copy(all, tierBounds())
	return all
}

func TestCommandsStayWithinTheirBounds(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for seed := range uint64(2) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { checkBounds(t, newLargeState(t, seed)) })
	}
}

func checkBounds(t *testing.T, w *largeState) {
	bounds := allBounds()
	kinds := slices.Sorted(maps.Keys(bounds))
	hadEffect := map[string]bool{"stream.DropClaim": true} // It requires an empty tier.
	for range 16 {
		w.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
		for _, kind := range kinds {
			b := bounds[kind]
			c := asCommand(t, kind, b.random(w))
			b.reads += w.cachedLinks(b.visits)
			w.takeWork()
			result := w.applyCounted(c)[0]
			got := w.takeWork()
			size := len(stream.AppendCommand(nil, c))
			if got.KeysRead > b.reads || got.BytesRead > b.reads*keyBytes+b.records*recordBytes+b.copied ||
				got.KeysWritten > 1+b.writes || got.BytesWritten > (1+b.writes)*keyBytes+size+b.copied {
				t.Errorf("%s at index %d: got %+v, want at most %+v", kind, w.index, got, b)
			}
			if got.KeysWritten > 1 && (result.Rejection == nil || result.Rejection.Code != stream.TierRefused) || b.writes == 0 {
				hadEffect[kind] = true
			}
		}
		if t.Failed() {
			return
		}
		w.dropOldValues()
	}
	for _, kind := range kinds {
		if !hadEffect[kind] {
			t.Errorf("no %s had an effect; the test needs better commands", kind)
		}
	}
	if want, _ := w.recount(); w.engine.Globals().Usage != want {
		t.Fatalf("got the usage %+v, want %+v", w.engine.Globals().Usage, want)
	}
}

func TestEachStepOfTheRemovalOfASubscriptionReadsTheSameAmount(t *testing.T) {
	w := &largeState{}
	w.node = openNodeWith(t, storage.Config{Dir: "copy", FS: vfs.NewMem(), CountWork: w.count}, fsm.Config{})
	var names []stream.Name
	for i := range 3 * stepLinks {
		names = append(names, crowdName(i))
	}
	w.apply(subscriptionTo(0, names...), subs.Wrap(subs.Delete{ID: "u0"}))
	for step := range 3 {
		w.takeWork()
		w.decide(subs.Continue{Number: 1})
		if got := w.takeWork(); got.KeysRead > stepLinks+stateKeys || got.KeysWritten < stepLinks {
			t.Fatalf("step %d: got %+v, want the work for %d links", step, got, stepLinks)
		}
	}
}

func asCommand(t *testing.T, kind string, c any) stream.Command {
	if got := fmt.Sprintf("%T", c); got != kind {
		t.Fatalf("the bound of %s is checked with a %s", kind, got)
	}
	switch c := c.(type) {
	case subs.Command:
		return subs.Wrap(c)
	case stream.TierOperation:
		return tierOf(c)
	}
	return c.(stream.Command)
}

// The test finds the commands in the source: they are the types with a method of their interface.
func TestEachCommandHasABound(t *testing.T) {
	bounds, found := allBounds(), 0
	for pkg, dir := range map[string]string{"stream": "../stream", "subs": "../stream/subs"} {
		comments, commands := map[string]string{}, []string{}
		for _, decl := range declarationsOf(t, dir) {
			switch d := decl.(type) {
			case *ast.GenDecl:
				if d.Tok == token.TYPE {
					comments[d.Specs[0].(*ast.TypeSpec).Name.Name] = d.Doc.Text()
				}
			case *ast.FuncDecl:
				if d.Recv != nil && (d.Name.Name == "kind" || d.Name.Name == "isValid") {
					commands = append(commands, fmt.Sprint(d.Recv.List[0].Type))
				}
			}
		}
		for _, name := range commands {
			if !strings.Contains(comments[name], "\nBound: ") {
				t.Errorf("the comment of %s.%s has no paragraph that begins with \"Bound: \"", pkg, name)
			}
			if _, ok := bounds[pkg+"."+name]; ok {
				found++
			} else if name != "SubscriptionCommand" && name != "TierCommand" { // They contain other commands.
				t.Errorf("%s.%s is missing in allBounds", pkg, name)
			}
		}
	}
	if found != len(bounds) {
		t.Fatalf("the source has %d of the %d commands", found, len(bounds))
	}
}

func declarationsOf(t *testing.T, dir string) (all []ast.Decl) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, file.Decls...)
	}
	return all
}
