package peertls

import "errors"

var errPlain = errors.New("the connection is plain, and this node accepts only TLS; " +
	"give the other node the version, the join token and the cluster.tls.mode of this one")

// Proves returns an error unless the other end has proved that it is the node with this ID, which
// other nodes reach at these hosts. Only mode required refuses an invalid certificate. Call it
// once for each connection, after the first read or after Dial. It also counts the connection.
func (c *conn) Proves(id string, hosts ...string) error {
	if err := c.handshake(); err != nil {
		return err
	}
	l := c.layer
	err := c.check(id, hosts)
	switch {
	case err == nil:
		l.conns.WithLabelValues(c.direction, verified).Inc()
		return nil
	case l.cfg.Mode == Required, !c.secure:
		l.conns.WithLabelValues(c.direction, refused).Inc()
		if l.warnings.Allow("refuse " + hostOf(c.RemoteAddr().String())) {
			l.cfg.Log.Warn("connection refused: the other node has not proved its identity", "node", id, "remote",
				c.RemoteAddr(), "direction", c.direction, "err", err)
		}
		return err
	}
	l.conns.WithLabelValues(c.direction, unverified).Inc()
	if l.cfg.Mode == Permissive && l.warnings.Allow("unverified "+hostOf(c.RemoteAddr().String())) {
		l.cfg.Log.Warn("another node has not proved its identity; "+
			"with cluster.tls.mode = required it would be refused",
			"node", id, "remote", c.RemoteAddr(), "direction", c.direction, "err", err)
	}
	return nil
}

func (c *conn) check(id string, hosts []string) error {
	switch {
	case !c.secure:
		return errPlain
	case c.invalid != nil:
		return c.invalid
	}
	return checkNames(c.leaf, id, hosts...)
}
