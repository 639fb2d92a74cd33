package distributed

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// Side inputs need two things that a portable runner does not provide:
//
//   - A table must not be read while it loads, or while it catches up after a restart.
//   - A side input must not hold back event time. The runner's watermark of a stage is the minimum over all its inputs.
//
// Key groups therefore send marks to all downstream key groups, as on Kafka. Marks travel with the elements, so they never
// overtake them, and receiving a mark twice has no effect. markplan.go selects the inputs that need marks. Their senders are in
// marksources.go, marktasks.go and markrelay.go.
//
// The end of a load is valid for one attempt of the job. Flink restarts all connected steps together, so each sender repeats
// its mark when its receivers discard the previous one.

// markMarker is the first byte of a block that carries a mark.
const markMarker = 0xfc

// A mark identifies its sender by an index into the receiving stage's Feeds, and a key group or allGroups.
type mark struct {
	feed, group int
	markStatus
}

const allGroups = maxKeyGroups

// A markStatus is the progress of a sender. The watermark is numeric, because the text of a timestamp does not cover all years.
type markStatus struct {
	Watermark int64 `json:"w"`
	Loaded    bool  `json:"l,omitempty"`
}

var initialMarkStatus = markStatus{Watermark: int64(model.MinTimestamp)}

// finalSourceWatermark is the watermark of a split group that will read nothing more. An unbounded source never ends.
var finalSourceWatermark = timestampFromMillis(keepAliveHold)

func (s markStatus) merge(other markStatus) markStatus {
	return markStatus{max(s.Watermark, other.Watermark), s.Loaded || other.Loaded}
}

const markSenderBytes = 5

func (m mark) encode() []byte {
	b := binary.BigEndian.AppendUint16([]byte{markMarker}, uint16(m.feed))
	b = binary.BigEndian.AppendUint16(b, uint16(m.group))
	b = binary.BigEndian.AppendUint64(b, uint64(m.Watermark))
	if m.Loaded {
		return append(b, 1)
	}
	return append(b, 0)
}

var errCorruptMark = errors.New("distributed: corrupt mark from the portable runner")

func decodeMark(b []byte) (m mark, err error) {
	switch len(b) {
	case markSenderBytes: // earlier releases mark only the end of a load
		m.markStatus = markStatus{int64(model.MinTimestamp), true}
	case markSenderBytes + 9:
		m.markStatus = markStatus{int64(binary.BigEndian.Uint64(b[markSenderBytes:])), b[len(b)-1] != 0}
	default:
		return m, errCorruptMark
	}
	m.feed = int(binary.BigEndian.Uint16(b[1:]))
	m.group = int(binary.BigEndian.Uint16(b[3:]))
	return m, nil
}

// sendMarks sends a key group's status to the inputs that need its change since sent.
func (r *bundleContext) sendMarks(l *markPlan, outs outputCollections, stage, group int, sent, now markStatus) error {
	from := l.job.Plan.Stages[stage]
	hasAdvanced := now.Watermark > sent.Watermark
	endsLoad := now.Loaded && !sent.Loaded || hasAdvanced && now.Watermark >= int64(finalSourceWatermark)
	for _, tail := range from.Tails {
		isNeeded := endsLoad && l.tracksLoad(tail.To, tail.Port) || hasAdvanced && l.tracksWatermark(tail.To, tail.Port)
		if !isNeeded {
			continue
		}
		feed := slices.Index(tail.To.Feeds, plan.StageInput{From: from, Port: tail.Port})
		if err := r.broadcast(outs[stageOutputName(l.job, tail.To.ID, tail.Port)], mark{feed, group, now}.encode()); err != nil {
			return err
		}
	}
	return nil
}
