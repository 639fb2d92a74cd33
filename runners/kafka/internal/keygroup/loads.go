package keygroup

import (
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
)

// This file makes lookups wait until their side inputs have caught up, whenever a key group is opened. Its sources may have a
// backlog, and so may those of the side inputs.
//
// Key groups restart independently, and their partitions still hold the reports of earlier loads. Loads therefore have
// increasing epochs. A key group announces a new epoch before its first element. Each key group that receives the epoch
// restarts the initial load of its tasks, and reports their progress with that epoch. Reports of earlier epochs are ignored.
//
// A pipeline without such side inputs stays at epoch 0. Its one load is reported in the watermark statuses.

const loadEpochValueName = "epoch"

// maxElementsAheadOfLoad is how many elements the key groups together read from a source while its side inputs load. Each
// transaction saves all waiting elements, so their number must be limited.
const maxElementsAheadOfLoad = 16384

// A stageLoad is a stage's progress in the current epoch.
type stageLoad struct {
	isReported bool
	// For a source, awaited lists the stages that feed the side inputs of its elements, and pauseAt is the count of read
	// elements at which it waits for them.
	awaited []*plan.Stage
	pauseAt int64
}

// openLoads starts an epoch if the pipeline needs them. It must be called before the tasks receive the saved statuses.
func (g *Group) openLoads() error {
	var sideSources []*model.Node
	for _, s := range g.stages {
		for _, f := range s.Feeds {
			if f.Port > 0 && engine.HasSideInputs(s.Head) {
				sideSources = append(sideSources, engine.SourcesOf(f.From.Head)...)
			}
		}
	}

	needsEpochs := false
	for _, s := range g.stages {
		for _, f := range s.Feeds {
			if g.plan.Loads && blocks.AwaitsLoad(s.Stage, f.Port) {
				needsEpochs = true
				g.pauseSourcesFor(f.From, s, sideSources)
			}
		}
	}
	if !needsEpochs {
		return nil
	}
	if err := g.changelog.readValue(loadEpochValueName, &g.loadEpoch); err != nil {
		return err
	}

	// Without input, a new load would never end, and the in-flight elements would stay unprocessed.
	if g.host.ReadsNoInput && g.loadEpoch != 0 {
		return nil
	}
	g.raiseLoadEpoch(g.announceLoadEpoch())
	return nil
}

// pauseSourcesFor makes the sources of a lookup wait for a stage. The sources of side inputs never wait, so each pause ends.
func (g *Group) pauseSourcesFor(awaited *plan.Stage, lookup *stage, sideSources []*model.Node) {
	sources := engine.SourcesOf(lookup.Head)
	for _, s := range g.stages {
		if slices.Contains(sources, s.Head) && !slices.Contains(sideSources, s.Head) {
			s.load.awaited = append(s.load.awaited, awaited)
		}
	}
}

// announceLoadEpoch sends and returns a new epoch. The clock makes it exceed the epochs that this key group has not received yet.
func (g *Group) announceLoadEpoch() int64 {
	epoch := max(g.loadEpoch+1, g.announcedEpoch+1, g.host.Clock().UnixMilli())
	for to := range g.plan.Groups { // a broadcast would follow the elements of its transaction
		g.sendFrame(to, frame{kind: epochFrame, body: encodeEpoch(epoch)})
	}
	g.announcedEpoch = epoch
	return epoch
}

func encodeEpoch(epoch int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(epoch)) }

func decodeEpoch(body []byte) int64 { return int64(binary.BigEndian.Uint64(body)) }

// receiveLoadEpoch handles an epochFrame, which may come from an earlier version that had side inputs.
func (g *Group) receiveLoadEpoch(epoch int64) {
	if g.loadEpoch != 0 && epoch > g.loadEpoch {
		g.raiseLoadEpoch(epoch)
	}
}

func (g *Group) raiseLoadEpoch(epoch int64) {
	g.loadEpoch = epoch
	g.changelog.writeValue(loadEpochValueName, epoch)
	g.commitImmediately = true

	for _, s := range g.stages {
		for group, m := range s.watermarksByKeyGroup {
			s.watermarksByKeyGroup[group].Loaded = m.hasEnded()
		}
		s.watermarksChanged = true // the saved statuses must belong to the saved epoch
		s.propagatedWatermark.Loaded = false
		s.load.isReported = false
		if s.reader != nil {
			s.load.pauseAt = s.reader.saved.Elements + int64(maxElementsAheadOfLoad/g.plan.Groups)
		}
		if s.task != nil {
			s.ranSinceCommitBatch = true
			s.task.EngineTask().RestartInitialLoad()
		}
	}
}

// receiveLoadReport handles a loadedFrame.
func (g *Group) receiveLoadReport(from *stage, group int, epoch int64) error {
	if epoch != g.loadEpoch {
		return nil
	}
	m := from.watermarksByKeyGroup[group]
	m.Loaded = true
	g.commitImmediately = true
	return g.receiveWatermarkStatus(from, group, m)
}

// appendLoadReport appends a loadedFrame if s has just finished the load of the current epoch.
func (g *Group) appendLoadReport(frames []frame, s *stage) []frame {
	if g.loadEpoch == 0 || s.load.isReported || s.task == nil || !s.task.OutputWatermarkStatus().Loaded {
		return frames
	}
	if g.announcedEpoch > g.loadEpoch || s.reader != nil && s.reader.awaitsFirstListing() {
		return frames
	}
	s.load.isReported = true
	return append(frames, frame{loadedFrame, s.ID, g.index, encodeEpoch(g.loadEpoch)})
}

// awaitsFirstListing reports whether the reader has yet to look for the splits that were added before it was opened.
func (r *sourceReader) awaitsFirstListing() bool {
	return r.growingSource != nil && r.listedAt == model.MinTimestamp
}

// assignSplitsOfLoad calls assignSplits. The splits of the first listing belong to the load, but their key groups may already
// have reported its end, so they need a new epoch. This key group also enters that epoch only after receiving its splits.
func (g *Group) assignSplitsOfLoad(s *stage) error {
	isFirst, before := s.reader.awaitsFirstListing(), s.reader.saved.Count
	if err := g.assignSplits(s); err != nil || !isFirst || g.loadEpoch == 0 {
		return err
	}
	g.dirty = true
	if s.reader.saved.Count > before {
		g.announceLoadEpoch()
	}
	return nil
}

// isPausedForLoad reports whether a source waits for side inputs.
func (g *Group) isPausedForLoad(s *stage) bool {
	if s.reader.saved.Elements < s.load.pauseAt {
		return false
	}
	return slices.ContainsFunc(s.load.awaited, func(awaited *plan.Stage) bool {
		return slices.ContainsFunc(g.stages[awaited.ID].watermarksByKeyGroup, func(m watermarkStatus) bool { return !m.Loaded })
	})
}
