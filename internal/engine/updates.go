package engine

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/millrace/millrace/model"
)

// An update is the output of an aggregation for one pane: the retractions of earlier panes and the elements that
// replace them. It is applied atomically: a downstream aggregation does not fire until it has the whole update, so
// intermediate results are never visible.
//
// Invariant: the records of an update that go to one task are contiguous in one batch.

// Updates describes which records of a batch belong to atomic updates (retractions and their replacements).
type Updates struct {
	// Runs holds the record range of each update. The ranges are in order, and do not overlap.
	Runs []UpdateRange
	last uint64 // sending task's sequence number of the last update
	// Origins holds the origin key group of every record in the batch, in order: the key group of the upstream key that
	// produced the record. It is empty unless the receiving task needs it. It is not encoded, because runners that encode
	// batches use one task per key group.
	Origins []OriginKeyGroupRun
}

// An OriginKeyGroupRun gives the key group that produced a range of consecutive records. The range starts at index
// From, and ends where the next OriginKeyGroupRun starts.
type OriginKeyGroupRun struct{ From, Group int32 }

// An UpdateRange is the range [From, To) of records that form one atomic update. At is the update's event time, which a
// retraction does not carry because it has the original element's timestamp.
type UpdateRange struct {
	From, To int
	At       model.Timestamp
}

// Add marks the record that was just appended to the batch as part of the task's current atomic update. The rows
// argument is the new length of the batch.
func (u *Updates) Add(rows int, op *Op) {
	if n := len(u.Runs); n > 0 && u.last == op.task.atomicUpdateSeq {
		u.Runs[n-1].To = rows
		return
	}
	u.Runs, u.last = append(u.Runs, UpdateRange{rows - 1, rows, op.task.atomicUpdateTime}), op.task.atomicUpdateSeq
}

// noteOriginKeyGroup stores the key group that produced the record that was just appended to the batch. The rows
// argument is the new length of the batch.
func (u *Updates) noteOriginKeyGroup(rows, origin int) {
	if n := len(u.Origins); n == 0 || u.Origins[n-1].Group != int32(origin) {
		u.Origins = append(u.Origins, OriginKeyGroupRun{int32(rows - 1), int32(origin)})
	}
}

func (u *Updates) reset() { u.Runs, u.last, u.Origins = u.Runs[:0], 0, u.Origins[:0] }

// NextUpdateOrPlainRange returns the end of the range of records that starts at the given index of a batch. The range
// is either one atomic update, whose event time is also returned, or consecutive records that belong to no update.
//
// The runs are the updates that have not been returned yet.
func NextUpdateOrPlainRange(runs *[]UpdateRange, from, rows int) (to int, at model.Timestamp, update bool) {
	if len(*runs) == 0 {
		return rows, model.MinTimestamp, false
	}
	next := (*runs)[0]
	if next.From > from {
		return next.From, model.MinTimestamp, false
	}
	*runs = (*runs)[1:]
	return next.To, next.At, true
}

// encode appends two numbers for each atomic update: the count of records since the previous update, and the count of
// records in the update. If the update's event time is known, a zero and that time are written between the two numbers.
// Older versions write neither the zero nor the time.
func (u *Updates) encode(dst []byte) []byte {
	at := 0
	for _, r := range u.Runs {
		dst = binary.AppendUvarint(dst, uint64(r.From-at))
		if r.At != model.MinTimestamp {
			dst = binary.AppendVarint(append(dst, 0), int64(r.At))
		}
		dst = binary.AppendUvarint(dst, uint64(r.To-r.From))
		at = r.To
	}
	return dst
}

// decode decodes all of src for a batch with the given number of records.
func (u *Updates) decode(src []byte, rows int) error {
	at := 0
	next := func() (n int) {
		v, size := binary.Uvarint(src)
		if size <= 0 || v > uint64(rows-at) {
			return -1
		}
		src = src[size:]
		at += int(v)
		return at
	}
	for len(src) > 0 {
		from := next()
		if from < 0 {
			return errCorruptUpdates
		}
		to, time := next(), model.MinTimestamp
		if to == from {
			v, size := binary.Varint(src)
			if size <= 0 {
				return errCorruptUpdates
			}
			src, time = src[size:], model.Timestamp(v)
			to = next()
		}
		if to <= from {
			return errCorruptUpdates
		}
		u.Runs = append(u.Runs, UpdateRange{from, to, time})
	}
	return nil
}

var errCorruptUpdates = errors.New("engine: corrupt batch: invalid update ranges in its trailer")

// beginUpdate starts an atomic update that includes all output until endUpdate. Its event time is at, or MinTimestamp if
// unknown.
func (t *Task) beginUpdate(at model.Timestamp) {
	t.atomicUpdateCount++
	t.atomicUpdateSeq, t.atomicUpdateTime = t.atomicUpdateCount, at
}

// endUpdate completes the current atomic update. It is not called if the task fails first.
func (t *Task) endUpdate() {
	for _, f := range slices.Backward(t.updateCallbacks) { // run upstream operators first; they registered their callbacks last
		if t.checkLookupFailure(); t.err == nil { // stop after a failed state read, because the missing row would look like a deletion
			f()
		}
	}
	if t.atomicUpdateSeq = 0; len(t.fullBatches) > 0 && t.err == nil {
		t.sendFullBatches()
	}
}

// forEachRecord calls the given function with the index of each record of a batch. The output produced from the records
// of an atomic update forms a new atomic update.
func (o *Op) forEachRecord(u *Updates, rows int, process func(i int)) {
	origins, updates := u.Origins, u.Runs
	for from, to := 0, 0; from < rows; from = to {
		var at model.Timestamp
		var update bool
		if to, at, update = NextUpdateOrPlainRange(&updates, from, rows); update {
			o.task.beginUpdate(at)
		}
		for i := from; i < to; i++ {
			if o.Failed() {
				return
			}
			for len(origins) > 0 && int(origins[0].From) <= i {
				o.task.setOriginKeyGroup(int(origins[0].Group))
				origins = origins[1:]
			}
			process(i)
		}
		if update {
			o.task.endUpdate()
		}
	}
	o.task.clearOriginKeyGroup()
}

// OnUpdateEnd makes the task call f at the end of each atomic update. Elements that f emits belong to the update.
func (o *Op) OnUpdateEnd(f func()) { o.task.updateCallbacks = append(o.task.updateCallbacks, f) }

// BeginUpdate starts an atomic update, with the given event time, that includes all of o's output until EndUpdate. The
// first operator of a stage calls it before retracting and replacing its own earlier output.
func (o *Op) BeginUpdate(at model.Timestamp) { o.task.beginUpdate(at) }

// EndUpdate completes the current atomic update. It must not be called after a panic, which leaves the update incomplete.
func (o *Op) EndUpdate() { o.task.endUpdate() }

// SetReplacedMeta records the Meta of the element that o's next changelog entry replaces or deletes. The changelog
// entry cannot carry that Meta, because its own timestamp is the time of the change. After emitting the entry, the
// caller calls SetReplacedMeta(nil).
func (o *Op) SetReplacedMeta(m *model.Meta) { o.replacedMeta = m }

// ReplacedMeta returns the Meta that an upstream operator of the task has passed to SetReplacedMeta, or nil.
func (o *Op) ReplacedMeta() *model.Meta {
	for _, other := range o.task.ops {
		if other.replacedMeta != nil {
			return other.replacedMeta
		}
	}
	return nil
}

// InUpdate reports whether the op's current input element is part of an atomic update: a group of retractions and
// their replacements.
func (o *Op) InUpdate() bool { return o.task.atomicUpdateSeq != 0 }

// UpdateTime returns the event time of the current atomic update, or MinTimestamp if that is not known.
func (o *Op) UpdateTime() model.Timestamp { return o.task.atomicUpdateTime }
