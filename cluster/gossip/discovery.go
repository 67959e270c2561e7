package gossip

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"mainstem/cluster/hosts"
	"mainstem/internal/loglimit"
	"mainstem/internal/tasks"
)

const (
	// seekInterval is the time between two attempts to contact the seeds.
	seekInterval = 2 * time.Second
	// seedsMax limits the number of seeds.
	seedsMax = 64
	// deadReclaimTime is the time after which memberlist accepts a dead node at another address.
	deadReclaimTime = 10 * time.Second
	// publishTimeout limits the time to send new metadata to other nodes.
	publishTimeout = 2 * time.Second
	// metadataFormat is the version of the encoding of Node.
	metadataFormat = 1
)

// Discovery finds other nodes with memberlist, and publishes this one.
type Discovery struct {
	cfg       Config
	log       *slog.Logger
	list      atomic.Pointer[memberlist.Memberlist]
	warnings  loglimit.Limiter // about refused nodes
	conflicts Conflicts
	hosts     *hosts.Cache
	changed   tasks.Trigger
	ctx       context.Context // ends with Close or Config.Stopping
	cancel    context.CancelFunc
	loops     tasks.Group
	closed    atomic.Bool

	// After Open, only seek uses the next two fields until it has ended.
	released bool // the port is already closed
	// unresolved is true while the host name in Config.Advertise does not resolve. memberlist then
	// publishes another address of this machine.
	unresolved bool

	mu     sync.Mutex // guards the fields below
	self   Node
	meta   []byte // self, encoded
	seeds  []string
	failed map[string]string // why the last contact has failed, by the address of the seed
	nodes  map[string]Node   // live nodes except this one, by node ID
	own    string            // the address that memberlist publishes
	isNew  bool              // seek has not yet sent meta to the live nodes
}

// Open binds the gossip port. Start begins to use it.
func Open(cfg Config) (*Discovery, error) {
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	cfg.Resolver = cmp.Or(cfg.Resolver, net.DefaultResolver)
	d := &Discovery{
		cfg: cfg, log: cfg.Log.With("part", "gossip"), changed: tasks.NewTrigger(), hosts: hosts.NewCache(cfg.Resolver),
		nodes: map[string]Node{}, failed: map[string]string{}, warnings: loglimit.Limiter{Interval: refusalInterval},
	}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	d.loops.Go(func() {
		select {
		case <-cfg.Stopping:
			d.cancel()
		case <-d.ctx.Done():
		}
	})
	if err := d.listen(); err != nil {
		d.cancel()
		d.loops.Wait()
		return nil, err
	}
	return d, nil
}

// listen creates the memberlist. Other nodes ignore this one until it has published its metadata.
func (d *Discovery) listen() error {
	mc := memberlist.DefaultLANConfig()
	mc.Name = d.cfg.NodeID
	mc.LogOutput = newLogWriter(d.log)
	if d.cfg.Keyring != nil {
		mc.Keyring, mc.GossipVerifyIncoming, mc.GossipVerifyOutgoing = d.cfg.Keyring.ring, true, true
	}
	on := events{d}
	mc.Delegate, mc.Events, mc.Alive, mc.Merge, mc.Conflict = on, on, on, on, on
	mc.DeadNodeReclaimTime = deadReclaimTime
	mc.EnableCompression = false // It costs CPU time for each probe.
	var err error
	if mc.BindAddr, mc.BindPort, err = d.resolve(d.cfg.Bind); err != nil {
		return fmt.Errorf("gossip address: %w", err)
	}
	mc.AdvertisePort = mc.BindPort
	unresolved := false
	if d.cfg.Advertise != "" {
		addr, port, err := d.resolve(d.cfg.Advertise)
		if err == nil {
			mc.AdvertiseAddr, mc.AdvertisePort = addr, port
		} else { // the DNS record may appear after the process has started
			unresolved = true
			d.log.Warn("the advertised gossip address does not resolve yet; "+
				"until then an address of this machine is used", "addr", d.cfg.Advertise, "err", err)
		}
	}
	list, err := memberlist.Create(mc)
	if err != nil {
		return fmt.Errorf("listen for gossip on %s: %w", d.cfg.Bind, err)
	}
	d.list.Store(list)
	own := list.LocalNode().Address() // read before the first Publish, which lets memberlist change the node
	d.mu.Lock()
	d.own, d.unresolved = own, unresolved
	d.mu.Unlock()
	return nil
}

// Start publishes this node and begins to contact the seeds.
func (d *Discovery) Start(self Node, seeds []string) error {
	if err := d.Publish(self); err != nil {
		return err
	}
	d.AddSeeds(seeds)
	d.loops.Go(d.seek)
	return nil
}

// Publish replaces the published information about this node.
func (d *Discovery) Publish(self Node) error {
	self.Format = metadataFormat
	meta, err := json.Marshal(self)
	if err != nil {
		return fmt.Errorf("encode gossip metadata: %w", err)
	}
	if len(meta) > memberlist.MetaMaxSize {
		return fmt.Errorf("the gossip metadata has %d bytes, the limit is %d; "+
			"shorten the node ID or the advertised addresses", len(meta), memberlist.MetaMaxSize)
	}
	d.mu.Lock()
	d.self, d.meta, d.isNew = self, meta, true
	for id, n := range d.nodes {
		if d.isForeign(n) {
			delete(d.nodes, id)
		}
	}
	d.mu.Unlock()
	if err := d.list.Load().UpdateNode(publishTimeout); err != nil {
		d.log.Debug("new metadata not sent in time; the next state exchange includes it", "err", err)
	}
	return nil
}

// AddSeeds adds gossip addresses at which this node looks for others.
func (d *Discovery) AddSeeds(addrs []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, a := range addrs {
		if len(d.seeds) < seedsMax && !slices.Contains(d.seeds, a) {
			d.seeds = append(d.seeds, a)
		}
	}
}

// Nodes returns the other live nodes in any order.
func (d *Discovery) Nodes() []Node {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Values(d.nodes))
}

// Conflicts returns the nodes that gossip refuses because of a mistake in the setup.
func (d *Discovery) Conflicts() []Conflict { return d.conflicts.List() }

// Changed returns a channel that receives a value after a node was added or changed, or has left.
func (d *Discovery) Changed() <-chan struct{} { return d.changed }

// Addr returns the gossip address of this node.
func (d *Discovery) Addr() string {
	if d.cfg.Advertise != "" {
		return d.cfg.Advertise
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.own
}

// IsSelf reports whether a gossip address is one of this node.
func (d *Discovery) IsSelf(addr string) bool {
	if addr == d.cfg.Bind || addr == d.cfg.Advertise {
		return true
	}
	ip, port, err := d.resolve(addr)
	if err != nil {
		return false
	}
	d.mu.Lock()
	own := d.own
	d.mu.Unlock()
	if net.JoinHostPort(ip, strconv.Itoa(port)) == own {
		return true
	}
	bindIP, bindPort, err := d.resolve(d.cfg.Bind)
	return err == nil && bindPort == port && bindIP == ip
}

// Close announces that this node leaves, and releases the port. It can be called repeatedly.
func (d *Discovery) Close() error {
	if d.closed.Swap(true) {
		return nil
	}
	d.cancel()
	d.loops.Wait()
	if d.released {
		return nil
	}
	list := d.list.Load()
	if err := list.Leave(publishTimeout); err != nil {
		d.log.Debug("the departure was not sent to other nodes", "err", err)
	}
	if err := list.Shutdown(); err != nil {
		return fmt.Errorf("stop gossip: %w", err)
	}
	return nil
}

// seek contacts the seeds that are not live nodes, until Close. It repeats this because memberlist
// forgets nodes that were away for long, and because a host name may not resolve at first.
func (d *Discovery) seek() {
	for {
		if !d.adoptAdvertised() {
			return
		}
		for _, a := range d.toContact() {
			d.contact(a)
		}
		select {
		case <-time.After(seekInterval):
		case <-d.ctx.Done():
			return
		}
	}
}

// contact exchanges the list of nodes with the node at a gossip address, and returns early at the stop.
// memberlist cannot cancel a join, which then ends in the background with its own timeouts.
func (d *Discovery) contact(addr string) {
	if d.ctx.Err() != nil {
		return
	}
	list, joined := d.list.Load(), make(chan error, 1)
	go func() { joined <- d.join(list, addr) }()
	select {
	case err := <-joined:
		if err != nil {
			d.log.Debug("node not reached", "addr", addr, "err", err)
		}
		d.recordContact(addr, err)
	case <-d.ctx.Done():
	}
}

// join uses the addresses that toContact has found for a seed, so that memberlist does not wait for DNS. Without any, it
// leaves the lookup to memberlist.
func (d *Discovery) join(list *memberlist.Memberlist, seed string) error {
	host, port, _ := net.SplitHostPort(seed) // The empty host of an invalid seed has no addresses.
	known, lookupErr := d.hosts.Known(host)
	if dns, ok := errors.AsType[*net.DNSError](lookupErr); ok && dns.IsNotFound {
		return lookupErr // Dialling a deleted pod would delay the other seeds until it times out.
	}
	var addrs []string
	for _, ip := range known {
		addrs = append(addrs, net.JoinHostPort(ip.IP.String(), port))
	}
	if len(addrs) == 0 {
		addrs = []string{seed}
	}
	if _, err := list.Join(addrs); err != nil {
		return errors.Join(lookupErr, err)
	}
	return nil
}

// adoptAdvertised creates a new memberlist when the advertised address resolves for the first time:
// a memberlist cannot change its address. It returns false if Close was called before the port was
// open again.
func (d *Discovery) adoptAdvertised() bool {
	if !d.unresolved {
		return true
	}
	if _, _, err := d.resolve(d.cfg.Advertise); err != nil {
		return true
	}
	old := d.list.Load()
	if err := errors.Join(old.Leave(publishTimeout), old.Shutdown()); err != nil {
		d.log.Debug("gossip closed to change its address", "err", err)
	}
	for {
		err := d.listen()
		if err == nil {
			d.log.Info("the advertised gossip address resolves now", "addr", d.cfg.Advertise)
			return true
		}
		d.log.Error("gossip could not be opened at the advertised address", "addr", d.cfg.Advertise, "err", err)
		select {
		case <-time.After(seekInterval):
		case <-d.ctx.Done():
			d.released = true
			return false
		}
	}
}

// toContact returns the seeds that are not addresses of live nodes. Once after each Publish, it adds the live nodes.
//
// The broadcast of new metadata can get lost: it uses UDP, and the queue of memberlist can replace it with another
// message of the same length. The others would then have the old metadata for up to 30 s.
func (d *Discovery) toContact() (addrs []string) {
	d.mu.Lock()
	seeds := slices.Clone(d.seeds)
	live := map[string]bool{d.own: true}
	for _, n := range d.nodes {
		live[n.GossipAddr] = true
		if d.isNew {
			addrs = append(addrs, n.GossipAddr)
		}
	}
	d.isNew = false
	d.mu.Unlock()
	return append(addrs, slices.DeleteFunc(seeds, func(a string) bool {
		ip, port, err := d.resolve(a)
		return err == nil && live[net.JoinHostPort(ip, strconv.Itoa(port))]
	})...)
}

// resolve returns the IP address and the port of HOST:PORT. memberlist does not accept host names.
// It prefers IPv4, as a listener does.
func (d *Discovery) resolve(addr string) (ip string, port int, err error) {
	host, service, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, err
	}
	port, err = d.cfg.Resolver.LookupPort(d.ctx, "tcp", service)
	if err != nil {
		return "", 0, err
	}
	found, err := d.hosts.Lookup(d.ctx, cmp.Or(host, "0.0.0.0"))
	if len(found) == 0 {
		return "", 0, err
	}
	first4 := slices.IndexFunc(found, func(a net.IPAddr) bool { return a.IP.To4() != nil })
	return found[max(first4, 0)].IP.String(), port, nil
}
