//go:build !linux || race

package connlimit

func (c *conn) receive(b []byte) (int, error) { return c.TCPConn.Read(b) }

func (c *conn) send(b []byte) (int, error) { return c.TCPConn.Write(b) }
