package keygroup

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
)

// This file reads sources. Only key group 0 lists the splits, because two listings may differ. It assigns them to
// the key groups through transactional records, so each split is assigned exactly once.

// A sourceReader reads the splits of one source that are assigned to its key group.
type sourceReader struct {
	hasRead          bool // a read of this owner has succeeded
	spec             engine.SourceSpec
	growingSource    source.Growing    // nil unless this key group polls for new splits
	idlePeers        *engine.IdlePeers // nil unless the source has an idle timeout
	assignsSplits    bool
	saved            savedReaderState
	splits           []source.Split // all assigned splits
	encodedSplits    []byte         // the assigned splits, in changelog encoding
	activeSplitCount int            // number of splits being read

	// The time of the next read; MinTimestamp means immediately.
	resumeAt model.Timestamp
	// When the reader last listed new splits, and last logged that a listing failed.
	listedAt, warnedAt model.Timestamp
	// State for holding the source's watermark until a split listing confirms it; see discovery.go.
	discoveryInterval                         time.Duration // split discovery interval; 0 unless this key group holds back the source's watermark
	localWatermark, confirmedWatermark        blocks.Mark
	openedSplitCount, lastBroadcastSplitCount int

	// These fields track the read progress that is not yet acknowledged to the source, and the time of the last
	// acknowledgement.
	needsAck       bool
	finishedSplits []source.Split
	acknowledgedAt model.Timestamp
}

// A savedReaderState is a reader's state in the changelog.
type savedReaderState struct {
	Dealt bool `json:"dealt,omitempty"`
	// Begun is the number of splits opened. Left holds their unread remainders.
	Begun int           `json:"begun,omitempty"`
	Left  []storedSplit `json:"left,omitempty"`
	// Watermark is numeric, because the text form of a timestamp does not cover all years.
	Watermark int64 `json:"watermark"`
	// Elements makes every read change the state, even if no position changes.
	Elements int64 `json:"elements,omitempty"`
	// For key group 0 only: whether the splits were listed, how many were assigned, and their IDs if the source is
	// growing.
	Listed bool     `json:"listed,omitempty"`
	Count  int      `json:"count,omitempty"`
	Known  [][]byte `json:"known,omitempty"`
	// First is the key group of the first split; see placement.go. It is 0 if the source was listed below format level 2.
	First int `json:"first,omitempty"`
	// Unopened has an entry for each key group that has not yet reported opening its latest split. The value is the total
	// number of splits assigned to that key group.
	Unopened map[int]int `json:"unopened,omitempty"`
}

// A storedSplit is the stored form of a source.Split. Its ID is bytes, because it may be invalid UTF-8.
type storedSplit struct {
	ID       []byte `json:"id"`
	Position []byte `json:"position"`
	Size     int64  `json:"size,omitempty"`
}

func toStoredSplits(list []source.Split) (out []storedSplit) {
	for _, s := range list {
		out = append(out, storedSplit{[]byte(s.ID), s.Position, s.Size})
	}
	return out
}

func fromStoredSplits(list []storedSplit) (out []source.Split) {
	for _, s := range list {
		out = append(out, source.Split{ID: string(s.ID), Position: s.Position, Size: s.Size})
	}
	return out
}

func (g *Group) openReader(job *blocks.Job, s *stage, spec engine.SourceSpec) (err error) {
	r := &sourceReader{spec: spec, assignsSplits: g.index == 0, needsAck: true, resumeAt: model.MinTimestamp, listedAt: model.MinTimestamp, warnedAt: model.MinTimestamp, acknowledgedAt: model.MinTimestamp}
	r.saved.Watermark = int64(model.MinTimestamp)
	r.idlePeers = engine.IdlePeersOf(g.plan.Plan, s.Stage)
	if s.reader = r; r.assignsSplits {
		r.growingSource, r.discoveryInterval = engine.GrowingSourceOf(spec), engine.DiscoveryInterval(spec)
	}
	if err := errors.Join(g.changelog.readValue(s.valueName("reader"), &r.saved), r.addSplits(g.changelog.takeRestoredValue(s.valueName("splits")))); err != nil {
		return err
	}
	if r.saved.Begun > len(r.splits) {
		return MarkPermanent(fmt.Errorf("%w: splits of %s are missing", changelog.ErrCorrupt, s.Head.Name))
	}
	s.outputWatermark.Watermark = model.Timestamp(r.saved.Watermark)
	r.localWatermark.Watermark, r.confirmedWatermark.Watermark = s.outputWatermark.Watermark, s.outputWatermark.Watermark
	s.task, err = job.ResumeSourceTask(g.stageContext(s), s.ID, g.index, s.outputWatermark.Watermark, g.host.Wake)
	if err == nil && g.plan.isDrained() {
		r.growingSource, r.saved.Left, r.saved.Begun, r.saved.Dealt, r.saved.Listed = nil, nil, len(r.splits), true, true
		r.discoveryInterval = 0
		s.task.EngineTask().Source().StopExpectingSplits()
	}
	for _, x := range fromStoredSplits(r.saved.Left) {
		if err == nil {
			err = s.openSplit(x)
		}
	}
	return err
}

// addSplits appends JSON-encoded lists of splits.
func (r *sourceReader) addSplits(lists []byte) error {
	r.encodedSplits = append(r.encodedSplits, lists...)
	for d := json.NewDecoder(bytes.NewReader(lists)); d.More(); {
		var list []storedSplit
		if err := d.Decode(&list); err != nil {
			return MarkPermanent(fmt.Errorf("%w: splits: %w", changelog.ErrCorrupt, err))
		}
		r.splits = append(r.splits, fromStoredSplits(list)...)
	}
	return nil
}

func (s *stage) openSplit(x source.Split) (err error) {
	if m := engine.MovableSourceOf(s.Head); m != nil {
		id := x.ID
		if x, err = m.Moved(x); err != nil {
			return &model.SourceError{Transform: s.Head.Name, Site: s.Head.Site, Split: id, Err: err}
		}
	}
	s.reader.activeSplitCount++
	return s.task.Add(x)
}

func (g *Group) receiveSplits(s *stage, list []byte) error {
	if g.plan.isDrained() {
		return nil
	}
	g.changelog.entry.Append(s.valueName("splits"), list)
	s.reader.saved.Dealt, s.reader.resumeAt, s.ranSinceCommitBatch = true, model.MinTimestamp, true
	if err := s.reader.addSplits(list); err != nil {
		return err
	}
	g.commitImmediately = g.commitImmediately || len(s.reader.splits) == 0 // the watermark is held until this key group reports that it has no splits
	return nil
}

func (r *sourceReader) unopenedSplits() []source.Split { return r.splits[r.saved.Begun:] }

// hasUnopenedSplitsWithoutWatermark reports whether the reader has yet to receive or open splits, whose event times are
// therefore unknown.
func (r *sourceReader) hasUnopenedSplitsWithoutWatermark() bool {
	return !r.saved.Dealt || len(r.unopenedSplits()) > 0
}

func (r *sourceReader) isDone() bool { return r.activeSplitCount == 0 && len(r.unopenedSplits()) == 0 }

func (g *Group) nextReadTime(s *stage) model.Timestamp {
	r, due := s.reader, model.MaxTimestamp
	switch {
	case r.assignsSplits && !r.saved.Listed:
		return model.MinTimestamp
	case r.growingSource != nil:
		due = g.nextListingTime(s)
	}
	if r.isDone() || r.spec.Lockstep() || g.isPausedForLoad(s) {
		return due
	}
	return min(due, r.resumeAt)
}

// WakeReaders signals that a split has elements earlier than expected.
func (g *Group) WakeReaders() {
	for _, s := range g.stages {
		if s.reader != nil {
			s.reader.resumeAt = model.MinTimestamp
		}
	}
}

// Read reads a batch from each source that is ready to be polled. It skips test sources; see [Group.ReadScriptedTestSource].
func (g *Group) Read(now model.Timestamp) error {
	g.now, g.readSize.lastReadCount = max(g.now, now), 0
	for _, s := range g.stages {
		r := s.reader
		if r == nil || g.nextReadTime(s) > g.now || g.isSinkBufferFull() {
			continue
		}
		g.host.Enter(s.ID)
		err := engine.CallWithRecover(func() error {
			if err := g.assignSplitsOfLoad(s); err != nil || r.isDone() || r.spec.Lockstep() || r.resumeAt > g.now || g.isPausedForLoad(s) {
				return err
			}
			return g.pollSource(s)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// ReadScriptedTestSource reads the next event of a scripted test source. The until result is the processing time that the script
// has reached.
func (g *Group) ReadScriptedTestSource(stage int, now model.Timestamp) (until model.Timestamp, done bool, err error) {
	s := g.stages[stage]
	if g.now = max(g.now, now); !s.reader.isDone() {
		err = engine.CallWithRecover(func() error { return g.pollSource(s) })
	}
	until, _ = s.task.ScriptedProcessingTime()
	return until, s.reader.isDone(), err
}

func (g *Group) pollSource(s *stage) error {
	r := s.reader
	return g.runTask(s, func(t *blocks.Task) error {
		for len(r.unopenedSplits()) > 0 && (r.activeSplitCount == 0 || engine.ReadsSplitsConcurrently(r.spec) || r.spec.Lockstep()) {
			if err := s.openSplit(r.unopenedSplits()[0]); err != nil {
				return err
			}
			r.saved.Begun++
		}
		g.updateIdleTarget(s)
		before := t.EngineTask().Source().ReadCount()
		hasSplits := t.EngineTask().Source().OpenSplitCount() > 0
		status, err := t.Poll(g.readSize.elementsToRead(g.batchSizeForRateLimits(s)))
		if err == nil && hasSplits && !r.hasRead {
			r.hasRead = true
			g.dirty = true // saves the history, also if the source is idle
			g.host.Servers.RecordContact(s.Head.Name)
		}
		polled := t.EngineTask().Source().ReadCount() - before
		r.saved.Elements, g.readSize.lastReadCount = r.saved.Elements+polled, max(g.readSize.lastReadCount, int(polled))
		g.deferral.elements += int(polled)
		if r.activeSplitCount, r.resumeAt = t.EngineTask().Source().OpenSplitCount(), model.MinTimestamp; status.ResumeAfter > 0 {
			r.resumeAt = max(g.now.Add(time.Microsecond), min(g.now.Add(status.ResumeAfter), t.NextProcessingTime()))
		}
		g.commitImmediately = g.commitImmediately || r.isDone()
		return err
	})
}

// assignSplits lists the splits of a source if a listing is due, and sends them to their key groups.
func (g *Group) assignSplits(s *stage) error {
	r := s.reader
	first := r.assignsSplits && !r.saved.Listed
	if !first && (r.growingSource == nil || g.nextListingTime(s) > g.now) {
		return nil
	}
	list, err := g.listNewSplits(s, first)
	if err != nil {
		return &model.SourceError{Transform: s.Head.Name, Site: s.Head.Site, Err: fmt.Errorf("listing the source's splits: %w", err)}
	}
	if first {
		r.saved.First = firstKeyGroup(r.spec, g.placements(), g.plan.Groups)
	}
	splitsByGroup := make([][]source.Split, g.plan.Groups)
	for _, x := range list {
		to := r.placement().owner(r.saved.Count, len(splitsByGroup))
		splitsByGroup[to] = append(splitsByGroup[to], x)
		if !first && r.discoveryInterval > 0 {
			if r.saved.Unopened == nil {
				r.saved.Unopened = map[int]int{}
			}
			r.saved.Unopened[to] = 0
			for n := range r.saved.Count + 1 {
				if r.placement().owner(n, len(splitsByGroup)) == to {
					r.saved.Unopened[to]++
				}
			}
		}
		if r.saved.Count++; r.growingSource != nil {
			r.saved.Known = append(r.saved.Known, []byte(x.ID))
		}
	}
	for to, assigned := range splitsByGroup {
		if first || assigned != nil {
			g.sendFrame(to, frame{kind: splitsFrame, stage: s.ID, body: append(mustEncodeJSON(toStoredSplits(assigned)), '\n')})
			r.saved.Listed, s.ranSinceCommitBatch, g.dirty, g.commitImmediately = true, true, true, true
		}
	}
	return nil
}

// listNewSplits returns the unassigned splits. A failed listing of new splits is retried later.
func (g *Group) listNewSplits(s *stage, first bool) (list []source.Split, err error) {
	r := s.reader
	if r.listedAt = g.now; first {
		return r.spec.Splits(g.host.Context, g.plan.Groups)
	}
	known := map[string]bool{}
	for _, id := range r.saved.Known {
		known[string(id)] = true
	}
	found, err := r.growingSource.NewSplits(g.host.Context, func(id string) bool { return known[id] })
	outage.FromContext(g.host.Context).Observe(s.Head.Name, err)
	if err != nil {
		if g.host.Context.Err() == nil && g.now >= r.warnedAt.Add(r.growingSource.RefreshEvery()) {
			r.warnedAt = g.now
			g.plan.Log.Warn("a source could not list its new splits, so they are not read yet", "source", s.Head.Name, "error", err,
				"to do", "nothing if this is transient: the listing is retried", "in", g.nextListingTime(s).Sub(g.now))
		}
		return nil, nil
	}
	for _, x := range found {
		if !known[x.ID] {
			g.plan.Log.Info("a source has a new split", "source", s.Head.Name, "split", x.ID)
			list = append(list, x)
		}
	}
	if list == nil {
		g.confirmWatermark(s)
	}
	return list, nil
}

func (g *Group) saveReader(s *stage, result blocks.BundleResult) {
	r := s.reader
	r.saved.Left, r.saved.Watermark, r.finishedSplits = toStoredSplits(result.Splits), int64(s.outputWatermark.Watermark), append(r.finishedSplits, result.Ended...)
	r.needsAck = g.changelog.writeValue(s.valueName("reader"), r.saved) || r.needsAck
	if len(result.Ended) > 0 { // ended splits are not in the changelog, so the next owner could not acknowledge them
		r.acknowledgedAt = model.MinTimestamp
	}
}

// sourceAckInterval is the interval at which read positions are acknowledged to a source. It is longer than the
// transaction interval, because each key group calls the source separately.
const sourceAckInterval = 5 * time.Second

// acknowledgeSources reports the committed positions to the sources.
func (g *Group) acknowledgeSources(last bool) {
	for _, s := range g.stages {
		r := s.reader
		if r == nil || !r.needsAck || !last && g.now < r.acknowledgedAt.Add(sourceAckInterval) {
			continue
		}
		r.acknowledgedAt = g.now
		g.host.Enter(s.ID)
		if to, left := engine.AcknowledgingSourceOf(r.spec), append(fromStoredSplits(r.saved.Left), r.finishedSplits...); to != nil && left != nil {
			if err := to.Acknowledge(g.host.Context, left); err != nil {
				g.plan.Log.Warn("a source could not acknowledge its processed position; retrying later", "source", s.Head.Name, "error", err)
				continue
			}
		}
		r.needsAck, r.finishedSplits = false, nil
	}
}
