package keygroup

import (
	"encoding/binary"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
)

// This file holds the watermark of a [source.Partitioned] source until a listing has confirmed it.
//
// Key group 0 lists the splits and receives the watermark status (watermark and idleness) of all key groups, so it
// applies the hold on behalf of all. The watermark that key group 0 reports is the one that the whole source had before
// the last listing without new splits. After it has assigned a split, it confirms nothing until that split's key group
// reports that its watermark covers the split.

// holdsSourceWatermark reports whether this key group holds the watermark of a source.
func (g *Group) holdsSourceWatermark(s *stage) bool {
	return s.reader.listEvery > 0 && g.hasRemoteConsumers(s)
}

// combinedWatermarkStatus returns the source's watermark status over all key groups, without the hold. Idle key groups count only if
// all are idle.
func (s *stage) combinedWatermarkStatus() blocks.Mark {
	lowest, highest, idle := model.MaxTimestamp, model.MinTimestamp, true
	for group, m := range s.marks {
		if group == 0 {
			m.Mark = s.reader.ownMark
		}
		if highest = max(highest, m.Watermark); !m.Idle {
			lowest, idle = min(lowest, m.Watermark), false
		}
	}
	if idle {
		return blocks.Mark{Watermark: highest, Idle: true}
	}
	return blocks.Mark{Watermark: lowest}
}

// nextListingTime returns when key group 0 next lists a growing source. An idle source is also listed often, because its hold
// has no effect until the transaction after a split becomes active.
func (g *Group) nextListingTime(s *stage) model.Timestamp {
	r := s.reader
	if g.holdsSourceWatermark(s) {
		if m := s.combinedWatermarkStatus(); m.Idle || r.confirmed.Idle || m.Watermark > r.confirmed.Watermark {
			return r.listedAt.Add(r.listEvery)
		}
	}
	return r.listedAt.Add(r.growing.RefreshEvery())
}

// confirmWatermark releases the held watermark after a listing without new splits. The key group has received no
// watermark statuses during the listing.
func (g *Group) confirmWatermark(s *stage) {
	r := s.reader
	if !g.holdsSourceWatermark(s) || len(r.saved.Unopened) > 0 {
		return
	}
	m := s.combinedWatermarkStatus()
	if m.Watermark = max(m.Watermark, r.confirmed.Watermark); m != r.confirmed {
		r.confirmed, s.ranSinceCommitBatch, g.dirty = m, true, true
	}
}

// sourceWatermarkWithHold returns the watermark status that a key group reports for a source, given the watermark status of
// the source's task.
func (g *Group) sourceWatermarkWithHold(s *stage, own blocks.Mark) blocks.Mark {
	r := s.reader
	// A watermark never decreases, so it covers a new split only after that split has caught up with it.
	if s.task.EngineTask().ReadersWatermark() >= own.Watermark {
		r.opened = r.saved.Begun
	}
	if r.ownMark = own; !g.holdsSourceWatermark(s) {
		return own
	}
	return blocks.Mark{Watermark: r.confirmed.Watermark, Idle: r.confirmed.Idle && own.Idle, Loaded: own.Loaded}
}

// appendSplitCount appends to a source's encoded watermark status the number of splits that it covers. Readers that do not
// expect the number ignore it.
func (r *sourceReader) appendSplitCount(b []byte) []byte {
	r.announcedOpened = r.opened
	return binary.AppendUvarint(b, uint64(r.opened))
}

// receiveSplitCount decodes the split count after a key group's watermark status m. Workers of earlier versions send no
// count, so any watermark status other than initialWatermarkStatus from them confirms the split.
func (s *stage) receiveSplitCount(group int, m watermarkStatus, rest []byte) {
	opened, n := binary.Uvarint(rest)
	if want, waits := s.reader.saved.Unopened[group]; waits && (n > 0 && int(opened) >= want || n == 0 && m != initialWatermarkStatus) {
		delete(s.reader.saved.Unopened, group)
		s.ranSinceCommitBatch = true
	}
}
