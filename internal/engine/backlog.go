package engine

import (
	"fmt"

	"github.com/millrace/millrace/model/source"
)

// A drainBacklog tracks the data that a split held when a drain began, which must be read before the job stops.
type drainBacklog struct {
	endRecorded       bool
	reader            source.Backlogged // nil if the end of the backlog is given by totalAtDrainStart
	totalAtDrainStart int64             // Progress().Total when the end of the backlog was recorded
	ranOutOfData      bool              // the reader has run out of data since the end of the backlog was recorded
}

// HasReadBacklog reports whether the task has read its backlog. The backlog of a split is the data that the split
// contained at the first call of this method after it was opened. A bounded split must be read to its end, unless its
// reader reports that no data is currently available.
func (src *Source) HasReadBacklog() (all bool, err error) {
	bounded := src.task.cfg.Stage.Head.Spec.(SourceSpec).Bounded()
	all = true
	for _, r := range src.readers {
		if err := src.task.callWithRecover(nil, func() error {
			read, err := src.isBacklogRead(r, bounded)
			all = all && read
			return err
		}); err != nil {
			return false, src.sourceError(r.id, fmt.Errorf("finding the end of the backlog: %w", err))
		}
	}
	return all, nil
}

func (src *Source) isBacklogRead(r *openSplit, bounded bool) (bool, error) {
	b := &r.backlog
	if !b.endRecorded {
		b.endRecorded, b.totalAtDrainStart, r.noDataAvailable = true, r.Progress().Total, false
		if b.reader, _ = source.As[source.Backlogged](r.untypedReader); b.reader != nil {
			src.syncReaderClock(r)
			if err := b.reader.MarkBacklog(src.task.cfg.Context); err != nil {
				return false, err
			}
		}
	}
	if b.reader != nil {
		return b.reader.BacklogRead(), nil
	}
	b.ranOutOfData = b.ranOutOfData || r.noDataAvailable
	return b.ranOutOfData || !bounded && r.Progress().Done >= b.totalAtDrainStart, nil
}
