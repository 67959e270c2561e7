package gossip

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"mainstem/internal/netfault"
)

// probeTimeout limits the connection of a probe. memberlist waits half a second for the response to a datagram.
const probeTimeout = 2 * time.Second

// ErrNoDatagram means that one datagram got no response in time. A lost packet or a busy process can also cause it.
var ErrNoDatagram = errors.New("TCP works, but UDP is blocked")

// Probe returns an error unless the gossip port of a node responds over TCP and over UDP. memberlist hides the loss of
// one protocol or one direction, because it falls back to the other protocol and to other nodes.
func (d *Discovery) Probe(ctx context.Context, nodeID, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	ip, port, err := d.resolve(addr)
	if err != nil {
		return errors.New(netfault.Describe(err))
	}
	c, tcpErr := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(ip, strconv.Itoa(port)))
	if tcpErr == nil {
		c.Close()
	}
	_, udpErr := d.list.Load().Ping(nodeID, &net.UDPAddr{IP: net.ParseIP(ip), Port: port})
	switch {
	case tcpErr != nil && udpErr != nil:
		return fmt.Errorf("TCP and UDP fail: %s", netfault.Describe(tcpErr))
	case tcpErr != nil:
		return fmt.Errorf("UDP works, but TCP fails: %s", netfault.Describe(tcpErr))
	case errors.As(udpErr, new(memberlist.NoPingResponseError)):
		return fmt.Errorf("%w on the way there, or on the way back to %s", ErrNoDatagram, d.Addr())
	case udpErr != nil:
		return fmt.Errorf("TCP works, but UDP fails: %s", netfault.Describe(udpErr))
	}
	return nil
}

// refusedCluster matches the error of events.check, of which memberlist returns only the text.
var refusedCluster = regexp.MustCompile(`belongs to cluster (\S+), this node`)

// OtherClusterAt returns the ID of the cluster that answers at a gossip address, or "" if there is no answer from
// another cluster. It contacts each IP address of a name separately, because one success hides the errors of a join.
func (d *Discovery) OtherClusterAt(ctx context.Context, addr string) string {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	host, port, _ := net.SplitHostPort(addr) // SeedFailures reports invalid and unknown names.
	ips, _ := d.hosts.Lookup(ctx, host)
	results := make(chan error, len(ips))
	for _, ip := range ips {
		go func() { // A join cannot be cancelled, and ends with the timeouts of memberlist.
			_, err := d.list.Load().Join([]string{net.JoinHostPort(ip.IP.String(), port)})
			results <- err
		}()
	}
	for range ips {
		select {
		case err := <-results:
			if m := refusedCluster.FindStringSubmatch(fmt.Sprint(err)); m != nil {
				return m[1]
			}
		case <-ctx.Done():
			return ""
		}
	}
	return ""
}

// SeedFailures says for each seed why its last contact has failed, in the order of the addresses.
func (d *Discovery) SeedFailures() (failures []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, addr := range slices.Sorted(maps.Keys(d.failed)) {
		failures = append(failures, addr+": "+d.failed[addr])
	}
	return failures
}

// recordContact stores the result of a join. memberlist returns only the texts of its errors.
func (d *Discovery) recordContact(addr string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil || !slices.Contains(d.seeds, addr) {
		delete(d.failed, addr)
		return
	}
	switch text := err.Error(); {
	case unreadable(text) != "":
		d.failed[addr] = "its join token differs, or only one of the two nodes has one"
	case strings.Contains(text, "failed to resolve"), errors.As(err, new(*net.DNSError)):
		d.failed[addr] = "its name does not resolve in DNS"
	case strings.Contains(text, "connection refused"):
		d.failed[addr] = "its port is closed"
	case strings.Contains(text, "dial tcp"):
		d.failed[addr] = "its host cannot be reached"
	case strings.Contains(text, "belongs to cluster"):
		d.failed[addr] = "it belongs to another cluster"
	default:
		d.failed[addr] = "it accepts connections, but does not respond as a gossip port"
	}
}
