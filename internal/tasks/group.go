package tasks

import "sync"

// Group runs goroutines and waits for them. The zero value is ready to use.
type Group struct {
	mu     sync.Mutex // guards closed; also ensures that no goroutine starts after Wait has begun
	closed bool
	group  sync.WaitGroup
}

// Go runs f in a goroutine. It returns false, and does not run f, after Wait was called.
func (g *Group) Go(f func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return false
	}
	g.group.Go(f)
	return true
}

// Enter makes Wait also wait for the caller, until it calls Leave. It returns false after Wait was called.
func (g *Group) Enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.closed {
		g.group.Add(1)
	}
	return !g.closed
}

// Leave ends a successful Enter.
func (g *Group) Leave() { g.group.Done() }

// Wait prevents new goroutines and returns when all have ended.
func (g *Group) Wait() {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	g.group.Wait()
}
