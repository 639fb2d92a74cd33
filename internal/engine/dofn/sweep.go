package dofn

import "github.com/millrace/millrace/internal/state/backend"

// A Sweep removes the packed rows that satisfy a condition, including spilled ones, before the next element is processed.
type Sweep struct {
	Matches func(k backend.Entry) bool
	// OnRemove is called for each such row. The key is a pointer.
	OnRemove func(k backend.Entry, key any)
}

// sweepPartSteps is the number of keys after which a sweep lets the runner take its output.
const sweepPartSteps = 1024

// trySweep starts a sweep unless it is nil, and reports whether it has.
func (g *keyedOp) trySweep(s *Sweep) bool {
	if s == nil {
		return false
	}
	selection := g.keys.Select(func(k backend.Entry) bool {
		g.pack(k)
		return s.Matches(k)
	})
	g.op.EmitParts(func() (isLast bool) {
		for n := 0; n < sweepPartSteps && !selection.Done() && !g.op.Failed(); n++ {
			if k, found := selection.Next(); found {
				s.OnRemove(k, g.keys.Keys.Key(k))
				g.keys.Remove(k)
			}
			g.evictExcess()
		}
		return selection.Done()
	})
	return true
}
