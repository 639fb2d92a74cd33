package keygroup

import (
	"encoding/binary"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
)

// This file holds back the watermark of a [source.Partitioned] source until a listing of the splits has confirmed that
// no split is missing.
//
// Key group 0 lists the splits and receives the watermark status (watermark and idleness) of all key groups, so it
// alone holds back the watermark. It reports the watermark that the whole source had before the last listing that found
// no new splits. After assigning a split, key group 0 does not advance that watermark until the receiving key group
// reports a watermark that takes the new split into account.

// holdsSourceWatermark reports whether this key group holds back a source's watermark until split listings confirm it.
func (g *Group) holdsSourceWatermark(s *stage) bool {
	return s.reader.discoveryInterval > 0 && g.hasRemoteConsumers(s)
}

// combinedWatermarkStatus returns the source's watermark status over all key groups, before key group 0 holds it back.
// Idle key groups are ignored unless all key groups are idle.
func (s *stage) combinedWatermarkStatus() blocks.Mark {
	lowest, highest, idle := model.MaxTimestamp, model.MinTimestamp, true
	for group, m := range s.watermarksByKeyGroup {
		if group == 0 {
			m.Mark = s.reader.localWatermark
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

// nextListingTime returns when key group 0 next lists the splits of a growing source. Listings are frequent while a
// watermark awaits confirmation. They are also frequent while the source is idle, because after a split becomes active,
// key group 0 cannot hold back the watermark until the next transaction.
func (g *Group) nextListingTime(s *stage) model.Timestamp {
	r := s.reader
	if g.holdsSourceWatermark(s) {
		if m := s.combinedWatermarkStatus(); m.Idle || r.confirmedWatermark.Idle || m.Watermark > r.confirmedWatermark.Watermark {
			return r.listedAt.Add(r.discoveryInterval)
		}
	}
	return r.listedAt.Add(r.growingSource.RefreshEvery())
}

// confirmWatermark releases the source's watermark after a listing that found no new splits. The key group must not
// have received a watermark status during the listing.
func (g *Group) confirmWatermark(s *stage) {
	r := s.reader
	if !g.holdsSourceWatermark(s) || len(r.saved.Unopened) > 0 {
		return
	}
	m := s.combinedWatermarkStatus()
	if m.Watermark = max(m.Watermark, r.confirmedWatermark.Watermark); m != r.confirmedWatermark {
		r.confirmedWatermark, s.ranSinceCommitBatch, g.dirty = m, true, true
	}
}

// sourceWatermarkWithHold returns the watermark status that a key group reports for a source, given the watermark status of
// the source's task.
func (g *Group) sourceWatermarkWithHold(s *stage, local blocks.Mark) blocks.Mark {
	r := s.reader
	// The task's watermark never decreases, so a new split may lag behind it. Count the split as opened only once the
	// split has caught up with that watermark.
	if s.task.EngineTask().Source().MinActiveSplitWatermark() >= local.Watermark {
		r.openedSplitCount = r.saved.Begun
	}
	if r.localWatermark = local; !g.holdsSourceWatermark(s) {
		return local
	}
	held := blocks.Mark{Watermark: r.confirmedWatermark.Watermark, Loaded: local.Loaded}
	if local.Idle {
		// The confirmed watermark ignores this key group's idle splits, so their limit must be applied here.
		held.Watermark = min(held.Watermark, local.IdleUntil)
	}
	if local.Idle && r.confirmedWatermark.Idle {
		held.Idle = true
		held.IdleUntil = local.IdleUntil
	}
	return held
}

// appendSplitCount appends to a source's encoded watermark status the number of splits that the watermark takes into
// account. Workers of earlier versions ignore the number.
func (r *sourceReader) appendSplitCount(b []byte) []byte {
	r.lastBroadcastSplitCount = r.openedSplitCount
	return binary.AppendUvarint(b, uint64(r.openedSplitCount))
}

// receiveSplitCount decodes the split count that follows a key group's watermark status m, and records whether the key
// group has opened all splits assigned to it. Workers of earlier versions send no count. For them, any status other
// than initialWatermarkStatus is taken to mean that the splits are open.
func (s *stage) receiveSplitCount(group int, m watermarkStatus, b []byte) (rest []byte) {
	opened, n := binary.Uvarint(b)
	if want, pending := s.reader.saved.Unopened[group]; pending && (n > 0 && int(opened) >= want || n == 0 && m != initialWatermarkStatus) {
		delete(s.reader.saved.Unopened, group)
		s.ranSinceCommitBatch = true
	}
	return b[max(n, 0):]
}
