package distributed

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// This file sends the marks of unbounded sources.

// unusedGroupSplitID is the ID of the pseudo-split that tells a split group that it will never get splits.
const unusedGroupSplitID = "\x00unused"

// restartCheckInterval limits how long the enumerator of a side input takes to notice a restart, because lookups wait for it.
const restartCheckInterval = 2 * time.Second

// requestMarks makes all split groups send their marks once per attempt. Groups without splits have no timer that would.
func (b *splitEnumeratorBundle) requestMarks(usedGroups int, isGrowing bool) error {
	if !b.sendsMarks {
		return nil
	}
	request := fmt.Sprint(b.payload.attemptOf(b.bundle), " ", usedGroups)
	notes, err := b.bundle.readNotes(b.transformID, 0)
	if err != nil || slices.Contains(notes, request) {
		return err
	}
	b.bundle.replaceNotes(b.transformID, 0, request)

	if usedGroups == 0 && isGrowing { // the first splits will decide
		usedGroups = b.w.job.Groups
	}
	for g := range b.w.job.Groups {
		var splits []byte
		if g >= usedGroups {
			splits = appendSplit(nil, source.Split{ID: unusedGroupSplitID})
		}
		if err := b.bundle.send(b.outs.soleCollection(), g, splits); err != nil {
			return err
		}
	}
	return nil
}

func (b *unboundedReadBundle) readMarkRecord(g int) (markRecord, error) {
	notes, err := b.bundle.readNotes(b.transformID, g)
	if err != nil {
		return markRecord{}, err
	}
	attempt := b.payload.attemptOf(b.bundle)
	record, err := decodeMarkRecord(notes, attempt)
	record.Attempt = attempt
	return record, err
}

// receiveMarkRequest records a request of the enumerator, which follows the splits of its listing.
func (b *unboundedReadBundle) receiveMarkRequest(g int) error {
	record, err := b.readMarkRecord(g)
	if err != nil {
		return err
	}
	record.IsListed = true
	return b.bundle.saveMarkRecord(b.transformID, g, record)
}

// sendSourceMarks sends the marks of a split group, if its status has changed.
func (b *unboundedReadBundle) sendSourceMarks(g int, watermark model.Timestamp, hasCaughtUp bool) error {
	if !b.marks.sendsMarks(b.stage) {
		return nil
	}
	record, err := b.readMarkRecord(g)
	if err != nil {
		return err
	}

	isGrowing := engine.GrowingSourceOf(b.identity.sourceNode.Spec.(engine.SourceSpec)) != nil
	hasAllSplits := record.IsListed || !isGrowing || watermark >= finalSourceWatermark
	now := record.Sent.merge(markStatus{int64(min(watermark, finalSourceWatermark)), hasCaughtUp && hasAllSplits})
	if now == record.Sent {
		return nil
	}
	if err := b.bundle.sendMarks(b.marks, b.outs, b.stage, g, record.Sent, now); err != nil {
		return err
	}
	record.Sent = now
	return b.bundle.saveMarkRecord(b.transformID, g, record)
}
