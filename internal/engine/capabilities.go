package engine

import (
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
)

// Reads returns the underlying source, for checking optional interfaces.
func (s *ReadSpec) Reads() any { return s.source }

// GrowingSourceOf returns the source of s if it can discover new splits while being read, and nil otherwise.
func GrowingSourceOf(s SourceSpec) source.Growing {
	if s.Bounded() || s.Lockstep() {
		return nil
	}
	if g, ok := source.As[source.Growing](s.Reads()); ok && g.RefreshEvery() > 0 {
		return g
	}
	return nil
}

// DiscoveryInterval returns the interval at which s checks for new partitions, if the watermark of s waits for those
// checks. Otherwise it returns 0.
func DiscoveryInterval(s SourceSpec) time.Duration {
	p, ok := source.As[source.Partitioned](s.Reads())
	if g := GrowingSourceOf(s); ok && g != nil {
		return max(0, min(p.ListEvery(), g.RefreshEvery()))
	}
	return 0
}

// AcknowledgingSourceOf returns the source of s if it requires acknowledgment of processed positions, and nil otherwise.
func AcknowledgingSourceOf(s SourceSpec) source.Acknowledging {
	if a, ok := source.As[source.Acknowledging](s.Reads()); ok && a.Acknowledges() {
		return a
	}
	return nil
}

// MaxWatermarkDrift returns the maximum event-time skew that watermark alignment allows between the splits of s, or 0 for no limit.
func MaxWatermarkDrift(s SourceSpec) time.Duration {
	if a, ok := source.As[source.Aligned](s.Reads()); ok && ReadsSplitsConcurrently(s) && !s.Lockstep() {
		return a.MaxDrift()
	}
	return 0
}

// ReadsSplitsConcurrently reports whether all splits of s are to be read at once.
func ReadsSplitsConcurrently(s SourceSpec) bool {
	_, ok := source.As[source.Concurrent](s.Reads())
	return ok || !s.Bounded()
}

// IdleTimeout returns how long a split of s must be without elements to become idle, or 0 if it never does.
func IdleTimeout(s SourceSpec) time.Duration {
	if i, ok := source.As[source.Idling](s.Reads()); ok {
		return i.IdleAfter()
	}
	return 0
}

// NotReplayableReason returns the reason why s cannot be replayed from a saved position, or "" if it can.
func NotReplayableReason(s SourceSpec) string {
	if f, ok := source.As[source.Forgetful](s.Reads()); ok {
		return f.Forgets()
	}
	return ""
}

// MovableSourceOf returns the source of n if it can resume reading an input that was moved to another location, and nil
// otherwise.
func MovableSourceOf(n *model.Node) source.Movable {
	spec, ok := n.Spec.(interface{ Reads() any })
	if !ok {
		return nil
	}
	if m, ok := source.As[source.Movable](spec.Reads()); ok && m.Moves() {
		return m
	}
	return nil
}

// Describe returns the description that the source or sink n gives of its location, or "" if it gives none.
func Describe(n *model.Node) string {
	switch spec := n.Spec.(type) {
	case interface{ Reads() any }:
		if d, ok := source.As[source.Described](spec.Reads()); ok {
			return d.Describe()
		}
	case interface{ Writes() any }:
		if d, ok := spec.Writes().(sink.Described); ok {
			return d.Describe()
		}
	}
	return ""
}
