package engine

import (
	"iter"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// This file has the rule for idle splits: a split is idle only while a live reader sees that it is at its end.
//
// "Idle" is a statement about the past, and rows may have arrived since. An idle split therefore lets the watermark pass only
// up to a limit: the watermark that the other splits had reached before its reader last saw the end. Any row that precedes
// their rows has then been read. The limit travels downstream with the idle status ([Message.IdleUntil]), and stops rising
// when the split loses its reader. So no runner has to detect a split that is unassigned, restoring or unreadable.

// An idleLimit is the watermark up to which one split has no unread rows.
type idleLimit struct {
	confirmed model.Timestamp
	// pending awaits a sighting of the split's end that is no older than pendingSince. A reader that asks a server in the
	// background has only old sightings, so pending stays fixed until then; a moving target would never be confirmed.
	pending, pendingSince model.Timestamp
}

func newIdleLimit() idleLimit {
	return idleLimit{confirmed: model.MinTimestamp, pending: model.MinTimestamp, pendingSince: model.MinTimestamp}
}

// recordEnd records that the split was at its end at the processing time seenAt. The other splits are now at target.
func (l *idleLimit) recordEnd(seenAt, now, target model.Timestamp) {
	if seenAt >= l.pendingSince {
		l.confirmed = max(l.confirmed, l.pending)
	}
	if seenAt >= now {
		l.confirmed = max(l.confirmed, target)
	}
	if l.pending <= l.confirmed {
		l.pending = target
		l.pendingSince = now
	}
}

// updateIdleness is called after each read of r. A read is empty if it emitted nothing and asked for a pause.
func (src *Source) updateIdleness(r *openSplit, isEmpty bool) {
	now := src.task.now
	r.idle = false
	r.idleAt = model.MaxTimestamp
	if !isEmpty || src.idleTimeout == 0 || now == model.MinTimestamp {
		r.emptySince = model.MaxTimestamp
		return
	}
	r.emptySince = min(r.emptySince, now)

	seenAt := now
	if r.caughtUp != nil {
		ago, isAtEnd := r.caughtUp.CaughtUp()
		if !isAtEnd {
			return
		}
		seenAt = now.Add(-ago)
	}
	r.idleLimit.recordEnd(seenAt, now, src.idleTarget)
	r.idleAt = r.emptySince.Add(src.idleTimeout)
	r.idle = now >= r.idleAt
}

// idleUntil returns how far the task's idle splits let the watermark pass. It is MaxTimestamp if there are none.
func (src *Source) idleUntil() model.Timestamp {
	until := model.MaxTimestamp
	for _, r := range src.readers {
		if r.idle {
			until = min(until, max(r.watermark, r.idleLimit.confirmed))
		}
	}
	return until
}

// hasOnlyIdleSplits reports whether all of the task's splits are idle and no splits are waiting to be assigned. A task
// without splits counts as idle only if its source may discover more splits; otherwise the task finishes instead.
func (src *Source) hasOnlyIdleSplits() bool {
	for _, r := range src.readers {
		if !r.idle {
			return false
		}
	}
	return (len(src.readers) > 0 || src.expectsMoreSplits) && src.unassignedSplitsWatermark == model.MaxTimestamp
}

// RaiseIdleTarget asks the task's idle splits to confirm a watermark that other splits have reached. A runner that divides a
// source among tasks passes the result of [IdlePeers.Target] before each poll.
func (src *Source) RaiseIdleTarget(watermark model.Timestamp) {
	if watermark < model.GlobalWindow.MaxTimestamp() { // the end of other splits says nothing about this one
		src.idleTarget = max(src.idleTarget, watermark)
	}
}

// updateIdleLimit sets the limit that an idle task sends downstream, and reports whether it has changed.
func (t *Task) updateIdleLimit() (changed bool) {
	previous := t.idleUntil
	switch {
	case !t.idle:
		t.idleUntil = 0 // so that equal statuses compare equal
	case t.receiver == nil:
		t.idleUntil = t.source.idleUntil()
	default:
		t.idleUntil = t.in.mainWatermarks().idleUntil()
	}
	return t.idleUntil != previous
}

// IdlePeers are the sources whose watermarks can pass the idle splits of one source.
type IdlePeers struct {
	source *plan.Stage
	merged []*plan.Stage // the other sources that share an input watermark with it downstream
}

// IdlePeersOf returns the peers of a stage, or nil unless it is a source with an idle timeout.
func IdlePeersOf(pl *plan.Plan, source *plan.Stage) *IdlePeers {
	if spec, ok := source.Head.Spec.(SourceSpec); !ok || IdleTimeout(spec) == 0 {
		return nil
	}
	peers := &IdlePeers{source: source}
	drivers := map[*plan.Stage][]*plan.Stage{} // the sources that determine the watermark of each stage
	for _, s := range pl.Stages {
		if len(s.Feeds) == 0 {
			drivers[s] = []*plan.Stage{s}
			continue
		}
		byPort := make([][]*plan.Stage, len(s.Head.Inputs))
		for _, f := range s.Feeds {
			port := 0
			if HasSideInputs(s.Head) {
				port = f.Port
			}
			byPort[port] = addStages(byPort[port], drivers[f.From])
		}
		drivers[s] = byPort[0]
		for _, sources := range byPort {
			if slices.Contains(sources, source) {
				peers.merged = addStages(peers.merged, sources)
			}
		}
	}
	return peers
}

func addStages(set, more []*plan.Stage) []*plan.Stage {
	for _, s := range more {
		if !slices.Contains(set, s) {
			set = append(set, s)
		}
	}
	return set
}

// Target returns the watermark that the source's idle splits should confirm. The tasks function yields the watermark of each
// task of a source, and whether that task is idle.
//
// Other sources count only while the whole source is idle. They may be far ahead, and a limit that high would not protect
// the source's splits from each other.
func (p *IdlePeers) Target(tasks func(source *plan.Stage) iter.Seq2[model.Timestamp, bool]) model.Timestamp {
	target, isActive := highestWatermark(tasks(p.source))
	if isActive {
		return target
	}
	for _, other := range p.merged {
		highest, _ := highestWatermark(tasks(other))
		target = max(target, highest)
	}
	return target
}

// highestWatermark ignores the tasks that have ended.
func highestWatermark(tasks iter.Seq2[model.Timestamp, bool]) (highest model.Timestamp, isAnyActive bool) {
	highest = model.MinTimestamp
	for watermark, isIdle := range tasks {
		if watermark < model.GlobalWindow.MaxTimestamp() {
			highest = max(highest, watermark)
			isAnyActive = isAnyActive || !isIdle
		}
	}
	return highest, isAnyActive
}
