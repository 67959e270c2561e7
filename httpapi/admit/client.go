package admit

import (
	"hash/maphash"
	"net/netip"

	"mainstem/auth"
)

// ipv6NetworkLen is the length of the IPv6 networks that count as one client. A customer of a
// provider usually controls a whole /64 network.
const ipv6NetworkLen = 64

// Client identifies the sender of a request for limits: by its credential, or by its address if the
// credential does not identify a client.
type Client struct {
	Credential string
	Addr       netip.Addr // see ClientAddr
	IsUser     bool       // only for limits that an operator has set for users; see auth.Principal.IsUser

	// token tells apart the signed URLs and the tokens without a subject at one address, which can be that of a proxy.
	// Rates ignore it, because a client can get any number of such tokens.
	token uint64
	// rates are those of the credential. Only the rate limits depend on them.
	rates auth.Rates
}

// clientKey is a hash of a Client. Two clients with the same key would only share their limits.
type clientKey uint64

var clientSeed = maphash.MakeSeed()

func (c Client) key() clientKey {
	c.rates = auth.Rates{}
	return clientKey(maphash.Comparable(clientSeed, c))
}

// ClientOf returns the client of a request from remoteAddr. principal may be nil.
func ClientOf(principal *auth.Principal, remoteAddr string) (c Client) {
	if principal != nil && principal.ClientID != "" {
		return Client{Credential: principal.ClientID, IsUser: principal.IsUser(), rates: principal.Rates()}
	}
	if principal != nil {
		c.token, c.rates = principal.TokenHash(), principal.Rates()
	}
	if at, err := netip.ParseAddrPort(remoteAddr); err == nil {
		c.Addr = ClientAddr(at.Addr())
	} else { // for example the address of a Unix socket
		c.Credential = "address " + remoteAddr
	}
	return c
}

// String returns the name under which subscriptions of the client are stored.
func (c Client) String() string {
	switch {
	case c.Credential != "":
		return c.Credential
	case c.Addr.Is6():
		return "address " + netip.PrefixFrom(c.Addr, ipv6NetworkLen).String()
	}
	return "address " + c.Addr.String()
}

// ClientAddr returns the address that limits use for a client: the IPv4 address, or the first 64
// bits of an IPv6 address.
func ClientAddr(addr netip.Addr) netip.Addr {
	addr = addr.Unmap().WithZone("")
	if addr.Is6() {
		addr = netip.PrefixFrom(addr, ipv6NetworkLen).Masked().Addr()
	}
	return addr
}
