package transforms

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/transforms/stateful"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
)

// JoinAsOf is a temporal join, which pairs each element with the version of its key that was valid at the element's
// timestamp: PCollection[KV[K, A]], PCollection[KV[K, B]] -> PCollection[R]. Each element of the table argument is a
// version, valid from its timestamp until the timestamp of the key's next version. If no version was valid, fn is
// called with its found argument set to false.
//
// The table argument is the stream of updates from which a [Table] would be built; passing a Table is a construction
// error. To support deletions, make B a pointer, as for [UpsertTable]: nil deletes the key. With [ValidFor],
// versions also expire.
//
// Elements and versions may arrive out of order, because an element waits until the watermark passes its timestamp.
// The result has the element's timestamp. A version replaces another with the same key and timestamp.
//
// Replaced, deleted and expired versions are kept for a period called the history retention, which is
// [HistoryRetention] if given, and otherwise the larger Lateness of the two inputs. A late element is joined
// immediately, and its result is late too. If an element is late by more than the history retention and its version is
// no longer kept, the element is dropped and counted. A late version applies only to elements that are joined after it
// arrives. A version older than the retained history is dropped and counted.
//
// If B is a pointer or ValidFor is set, a key's versions may all have been discarded. An element that is late by more
// than the history retention is then also dropped and counted if no version is found. The versions of a key should
// arrive in order, as they do from a topic or database: once a deletion has been discarded, a late version older than
// that deletion is treated as a new row.
//
// If an upgrade adds the join, and the job already stores the same collection in a [Table] or an [UpsertTable], the direct
// runner starts the join with that table's rows. Earlier versions of those rows are not known.
//
// Both collections must be in the global window. Apply windows downstream.
//
// State: the waiting elements and, per key, the version valid at the watermark minus the history retention, plus all
// newer ones. The last version of a key is kept until it is deleted or expires, or until the input ends.
func JoinAsOf[K comparable, A, B, R any](c model.PCollection[model.KV[K, A]], table model.PCollection[model.KV[K, B]], fn func(k K, a A, b B, found bool) R, opts ...model.Option) model.PCollection[R] {
	valid, opts := extractValidFor(opts)
	var history time.Duration
	for _, input := range inputList(c, table) {
		if w := windowingOf(input); w != nil {
			history = max(history, w.Strategy.Lateness)
		}
	}
	err := checkFunctionNotNil(fn == nil)
	requests, opts := model.PartRequests[historyRetentionOption](opts)
	for _, r := range requests {
		if history = r.retention; history < 0 {
			err = errors.Join(err, fmt.Errorf("HistoryRetention is %v; it must not be negative", history))
		}
	}

	var timeOf func(A) model.Timestamp
	earlier, opts := model.PartRequests[plan.EarlierTime](opts)
	for _, e := range earlier {
		timeOf = e.Of.(func(A) model.Timestamp)
		history += e.Lag
	}
	return joinByTime(c, table, "JoinAsOf", err, newAsOf[A, B](valid, history, timeOf),
		func(k K, a A, b B, _, found bool) R { return fn(k, a, b, found) }, opts)
}

// HistoryRetention is an option of [JoinAsOf] that keeps each old version for a duration d of event time after the
// version stops being valid. An element that is late by at most d is therefore still joined with the version that was
// valid at its timestamp. The option corresponds to the history retention of a versioned store in Kafka Streams, and
// overrides the Lateness of the inputs.
//
//	transforms.JoinAsOf(usage, prices, fn, transforms.HistoryRetention(time.Hour))
//
// Unlike a slower watermark, it delays no result. Windows downstream need a Lateness to accept the late results.
func HistoryRetention(d time.Duration) model.Option {
	return model.Requesting(historyRetentionOption{d})
}

type historyRetentionOption struct{ retention time.Duration }

// Refuse returns the construction error for a transform other than JoinAsOf. It implements [model.Request].
func (historyRetentionOption) Refuse(*model.Pipeline) error {
	return errors.New("HistoryRetention is an option of transforms.JoinAsOf only")
}

// ValidFor is an option of [JoinAsOf] that makes a version expire after duration d, even if no other version follows.
// From then until the key's next version, the join function is called with its found argument set to false.
//
//	transforms.JoinAsOf(flights, weather, fn, transforms.ValidFor(2*time.Hour))
//
// The join releases a key when the watermark is d past its last version. A version that has already expired on
// arrival is dropped and counted.
func ValidFor(d time.Duration) model.Option {
	err := checkDuration("the duration of ValidFor", d)
	return func(to *model.Definition) {
		v, ok := to.Spec.(*validForSpec)
		switch {
		case err != nil:
			to.Err = errors.Join(to.Err, err)
		case !ok:
			to.Err = errors.Join(to.Err, errors.New("ValidFor is an option of transforms.JoinAsOf only"))
		default:
			v.limit = d
		}
	}
}

// A validForSpec is the Spec in which ValidFor stores its limit; 0 means none.
type validForSpec struct{ limit time.Duration }

// extractValidFor removes the valid ValidFor options from opts and returns the limit.
func extractValidFor(opts []model.Option) (limit time.Duration, others []model.Option) {
	for _, o := range opts {
		var v validForSpec
		if o != nil {
			o(&model.Definition{Spec: &v})
		}
		if v.limit > 0 {
			limit = v.limit
		} else {
			others = append(others, o)
		}
	}
	return limit, others
}

// asOf is the timeJoin that implements JoinAsOf. Its join and cleanup timers fire in time order, even when the
// watermark jumps past several of them, so a version is never discarded before the waiting elements that need it are
// joined.
type asOf[A, B any] struct {
	pendingElements state.OrderedList[A]
	// versions holds the key's versions by timestamp. Only the oldest may precede the history retention.
	versions state.OrderedList[B]
	// historyCompleteFrom is the time from which the key's version history is complete, that is, no version has been discarded. It
	// is needed after an upgrade lengthens the history retention. This state is declared only if the job has a history
	// retention, so it is unset for keys restored from a job that had none.
	historyCompleteFrom state.Value[model.Timestamp]
	historyRetention    time.Duration    // how long a version is kept after its end
	joinTimer           state.EventTimer // fires when the watermark passes the earliest waiting element
	versionCleanupTimer state.EventTimer // fires when the first version can be discarded
	maxVersionLifetime  time.Duration    // maximum lifetime of a version; 0 means unlimited
	nilMeansDeletion    bool             // a nil version is a deletion
	// timeOf is that of [plan.EarlierTime], or nil.
	timeOf func(A) model.Timestamp
}

func newAsOf[A, B any](valid, history time.Duration, timeOf func(A) model.Timestamp) *asOf[A, B] {
	return &asOf[A, B]{
		state.NewOrderedList[A]("waiting"), state.NewOrderedList[B]("versions"),
		state.NewValue[model.Timestamp]("complete"), history,
		state.NewEventTimer("due"), state.NewEventTimer("replaced"),
		valid, reflect.TypeFor[B]().Kind() == reflect.Pointer, timeOf,
	}
}

// Cells lists the join timer, j.joinTimer, before the cleanup timer, j.versionCleanupTimer, so that the join timer fires first when both
// are set for the same time.
func (j *asOf[A, B]) Cells() []state.Cell {
	cells := []state.Cell{j.pendingElements, j.versions, j.joinTimer, j.versionCleanupTimer}
	if j.historyRetention > 0 {
		cells = append(cells, j.historyCompleteFrom)
	}
	return cells
}

func (*asOf[A, B]) lateRule() engine.LateRule { return engine.DropsAfterHistory }

func (j *asOf[A, B]) processLeft(s state.Scope, at, watermark model.Timestamp, a A, _ emitJoined[A, B]) bool {
	if at < watermark {
		asOf := j.lookupTime(at, a)
		if j.isBeforeHistory(s, asOf, watermark) || asOf < watermark.Add(-j.historyRetention) && j.versionMayBeDiscarded(s, asOf) {
			return false
		}
	}
	j.addWaiting(s, at, a)
	return true
}

// processSorted implements lookupJoin.
func (j *asOf[A, B]) processSorted(s state.Scope, at model.Timestamp, a A, isDue bool, emit emitJoined[A, B]) {
	// The results of a key are in order of time, so an element must not overtake a stored one.
	first, hasWaiting := j.pendingElements.Earliest(s)
	if !isDue || hasWaiting && first <= at {
		j.addWaiting(s, at, a)
		return
	}
	version, found, _ := j.versionAt(s, j.lookupTime(at, a))
	emit(at, a, version, true, found)
}

// addWaiting stores an element until the watermark passes its timestamp.
func (j *asOf[A, B]) addWaiting(s state.Scope, at model.Timestamp, a A) {
	if first, ok := j.pendingElements.Earliest(s); !ok || at < first {
		j.setJoinTimer(s, at) // for a late element, the timer fires at once
	}
	j.pendingElements.Add(s, at, a)
}

// lookupTime returns the time of the version for an element with the given timestamp.
func (j *asOf[A, B]) lookupTime(at model.Timestamp, a A) model.Timestamp {
	if j.timeOf == nil {
		return at
	}
	return j.timeOf(a)
}

func (j *asOf[A, B]) processRight(s state.Scope, at, watermark model.Timestamp, b B, inOrder bool, _ emitJoined[A, B]) bool {
	// A version that follows a deletion is then newer than it and the versions that it ended, even if its timestamp is earlier.
	if inOrder && !j.isDeletion(b) {
		endsWithDeletion := false
		for _, later := range j.versions.Range(s, at, model.MaxTimestamp+1) {
			endsWithDeletion = j.isDeletion(later)
		}
		if endsWithDeletion {
			j.versions.ClearRange(s, at, model.MaxTimestamp+1)
		}
	}

	if j.isBeforeHistory(s, at, watermark) || j.versionExpiry(at, b) <= watermark.Add(-j.historyRetention) && !j.isDeletion(b) {
		return false
	}
	if j.historyRetention > 0 && j.versions.Len(s) == 0 {
		j.historyCompleteFrom.Set(s, model.MinTimestamp)
	}
	j.versions.ClearRange(s, at, at+1)
	j.versions.Add(s, at, b)
	j.scheduleVersionCleanup(s)
	return true
}

// isBeforeHistory reports whether the time at is before the kept history of the key.
func (j *asOf[A, B]) isBeforeHistory(s state.Scope, at, watermark model.Timestamp) bool {
	if at >= watermark {
		return false
	}
	first, ok := j.versions.Earliest(s)
	if !ok || at >= first || first > watermark {
		return false
	}
	if first <= watermark.Add(-j.historyRetention) {
		return true
	}
	completeFrom, known := j.historyCompleteFrom.Lookup(s)
	return !known || at < completeFrom
}

// setJoinTimer sets j.joinTimer to fire just after the given timestamp of the earliest waiting element, because a version
// with the same timestamp may arrive until the watermark passes that timestamp. Elements at the end of the global
// window are handled by onInputEnd.
func (j *asOf[A, B]) setJoinTimer(s state.Scope, first model.Timestamp) {
	if first < model.GlobalWindow.MaxTimestamp() {
		j.joinTimer.Set(s, first+1)
	}
}

// versionMayBeDiscarded reports whether a version valid at the given time may have been discarded.
func (j *asOf[A, B]) versionMayBeDiscarded(s state.Scope, at model.Timestamp) bool {
	first, ok := j.versions.Earliest(s)
	return (j.nilMeansDeletion || j.maxVersionLifetime > 0) && !(ok && first <= at)
}

// isDeletion reports whether b deletes its key.
func (j *asOf[A, B]) isDeletion(b B) bool { return j.nilMeansDeletion && reflect.ValueOf(b).IsNil() }

// versionExpiry returns the time at which version b, with timestamp at, expires if no newer version replaces it. A
// deletion expires immediately.
func (j *asOf[A, B]) versionExpiry(at model.Timestamp, b B) model.Timestamp {
	switch {
	case j.isDeletion(b):
		return at
	case j.maxVersionLifetime > 0:
		return at.Add(j.maxVersionLifetime)
	}
	return model.MaxTimestamp + 1
}

// scheduleVersionCleanup sets the cleanup timer, j.versionCleanupTimer, to the time at which the oldest version stops being valid,
// plus the history retention.
func (j *asOf[A, B]) scheduleVersionCleanup(s state.Scope) {
	validUntil := model.EndOfGlobalWindow
	n := 0
	for at, b := range j.versions.All(s) {
		if n++; n == 2 {
			validUntil = min(validUntil, at)
			break
		}
		validUntil = j.versionExpiry(at, b)
	}
	stateful.SetOrClearTimer(j.versionCleanupTimer, s, validUntil.Add(j.historyRetention))
}

// removeExpiredVersions removes the versions that are no longer valid at now.
func (j *asOf[A, B]) removeExpiredVersions(s state.Scope, now model.Timestamp) {
	before := model.MinTimestamp
	for at, b := range j.versions.Range(s, model.MinTimestamp, now+1) {
		if before = at; j.versionExpiry(at, b) <= now {
			before++
		}
	}
	oldLen := j.versions.Len(s)
	j.versions.ClearRange(s, model.MinTimestamp, before)
	switch left := j.versions.Len(s); {
	case j.historyRetention == 0 || left == oldLen:
	case left == 0:
		j.historyCompleteFrom.Clear(s)
	default:
		j.historyCompleteFrom.Set(s, now)
	}
}

func (j *asOf[A, B]) onTimer(s state.Scope, timer string, at, watermark model.Timestamp, emit emitJoined[A, B]) {
	if timer == j.versionCleanupTimer.Name() {
		j.removeExpiredVersions(s, at.Add(-j.historyRetention))
		j.scheduleVersionCleanup(s)
		return
	}
	// All versions before the watermark have arrived, so one firing can serve the elements of many timestamps.
	j.joinWaitingBefore(s, max(at, watermark), maxJoinedPerTimer, emit)
	if first, ok := j.pendingElements.Earliest(s); ok {
		j.setJoinTimer(s, first)
	}
}

// maxJoinedPerTimer is the number of elements after which a firing of the due timer stops. A task can pause only between
// firings, so this bounds the output of a hot key between two checks for backpressure and checkpoints.
const maxJoinedPerTimer = 256

// versionSearchStart returns a time at or shortly before the version that is valid at the given time, so that a
// lookup does not scan the whole history.
func (j *asOf[A, B]) versionSearchStart(s state.Scope, at model.Timestamp) model.Timestamp {
	for span := time.Millisecond; span < j.historyRetention/8; span *= 8 {
		for from := range j.versions.Range(s, at.Add(-span), at+1) {
			return from
		}
	}
	return model.MinTimestamp
}

// versionAt returns the version that is valid at the given time, if any, and the time at which that answer changes.
func (j *asOf[A, B]) versionAt(s state.Scope, at model.Timestamp) (version B, found bool, changes model.Timestamp) {
	expires := model.MinTimestamp
	changes = model.MaxTimestamp + 1
	for from, b := range j.versions.Range(s, j.versionSearchStart(s, at), model.MaxTimestamp+1) {
		if from > at {
			changes = from
			break
		}
		version = b
		expires = j.versionExpiry(from, b)
	}
	if at >= expires {
		return *new(B), false, changes
	}
	return version, true, min(changes, expires)
}

// joinWaitingBefore joins and removes the waiting elements whose timestamps precede the given time. After limit elements,
// it stops at the next change of timestamp.
func (j *asOf[A, B]) joinWaitingBefore(s state.Scope, before model.Timestamp, limit int, emit emitJoined[A, B]) {
	last := model.MinTimestamp
	var valid B
	found := false

	// The version found last is valid from one of these times until the other.
	since := model.MinTimestamp
	changes := model.MinTimestamp
	for at, a := range j.pendingElements.Range(s, model.MinTimestamp, before) {
		if limit--; limit < 0 && at > last {
			before = at
			break
		}
		last = at
		if asOf := j.lookupTime(at, a); asOf < since || asOf >= changes {
			since = asOf
			valid, found, changes = j.versionAt(s, asOf)
		}
		emit(at, a, valid, true, found)
	}
	j.pendingElements.ClearRange(s, model.MinTimestamp, before)
}

func (j *asOf[A, B]) onInputEnd(s state.Scope, _ model.Timestamp, emit emitJoined[A, B]) {
	j.joinWaitingBefore(s, model.MaxTimestamp+1, math.MaxInt, emit) // timestamps may exceed the end of the global window
}
