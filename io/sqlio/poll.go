package sqlio

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/io/internal/dbtx"
	"github.com/millrace/millrace/io/internal/rowvar"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// PollOptions configure a polling SQL source. Set Column, and exactly one of Table and Query.
type PollOptions struct {
	// Table and Query are as in [ReadOptions].
	Table, Query string
	// Column increases with each new or updated row, like a serial ID or a modification time.
	Column string
	// Key orders rows with the same value of Column. It is required unless Column is unique, and is usually the
	// primary key. Create an index on Column followed by Key.
	Key []string
	// Every is the polling interval; 0 means one second.
	Every time.Duration
	// Delay is how long the source waits after it first sees a row. It then waits for the transactions that are open, and
	// reads the rows up to that one. Delay must exceed the resolution and clock skew of Column, and the time by which a writer
	// takes a value before its transaction. 0 means five seconds, and a negative value means no delay. A row that changes
	// more often than Delay first appears after about twice Delay.
	Delay time.Duration
	// AssumeShortTransactions declares that no writing transaction lasts as long as Delay, so that the source does not wait
	// for open ones. A replica hides those, and so does MySQL without the privilege PROCESS. There, the source fails unless
	// this option or Delay is set.
	AssumeShortTransactions bool
	// SkipNulls declares that a row is not wanted while its Column is NULL. Otherwise such a row is an error.
	SkipNulls bool
	// PageRows is the maximum number of rows per query; 0 means 5000. A page also ends at 16 MiB.
	PageRows int
}

// Poll reads the existing and future rows of a table or query, as [PollSource] describes.
func Poll[T any](p *model.Pipeline, db *sql.DB, opts PollOptions, transformOpts ...model.Option) model.PCollection[T] {
	return transforms.Read(p, PollSource[T](db, opts), transformOpts...)
}

// PollSource returns an unbounded source of the rows of a table or query, in the order of Column and Key, starting
// with the lowest. It has one split, whose position is the Column and Key of the last emitted row. An updated row is
// emitted again if its Column has increased. Once the source notices that rows change within Delay, it keeps the versions
// that each poll sees in memory, up to 100,000, and emits them after Delay even if they have been overwritten.
//
// The result is a stream of row versions, not a copy of the table. It lacks:
//   - deletions, and updates that do not increase Column;
//   - a version of a row that is overwritten or deleted before it is read;
//   - rows below a value that was out of order by more than Delay, such as a future time, or that of a sequence which is
//     reset or cached per session.
//
// Rows have no event time; assign one with [source.WithEventTime].
func PollSource[T any](db *sql.DB, opts PollOptions) source.Source[T] {
	return &pollSource[T]{pollInput{newSourceInput[T](db, opts.Table, opts.Query), opts, append([]string{opts.Column}, opts.Key...)}}
}

type pollSource[T any] struct{ pollInput }

func (s *pollSource[T]) Open(ctx context.Context, split source.Split) (source.Reader[T], error) {
	r := &pollReader[T]{poller{
		opts: s.opts, pollInterval: cmp.Or(s.opts.Every, time.Second), delay: cmp.Or(s.opts.Delay, 5*time.Second),
		now: model.MinTimestamp, nextPoll: model.MinTimestamp, nextCheck: model.MinTimestamp,
	}}
	if err := r.open(ctx, s.sourceInput, rowvar.New[T], s.orderColumns, s.opts.PageRows, split); err != nil {
		return nil, err
	}
	r.paginator.excludesNullKeys = true
	r.highestCursor = r.After
	return r, nil
}

type pollReader[T any] struct{ poller }

func (r *pollReader[T]) Read(ctx context.Context, limit int, emit func(*T, model.Timestamp)) (source.Status, error) {
	return r.read(ctx, limit, func(row any) { emit(row.(*T), model.NoTimestamp) })
}

// A pollInput is the part of a pollSource that does not depend on the row type.
type pollInput struct {
	sourceInput
	opts         PollOptions
	orderColumns []string
}

// Validate implements [source.Validator].
func (s *pollInput) Validate() error {
	var noColumn error
	if s.opts.Column == "" {
		noColumn = errors.New("the option Column is empty; set it to a column that increases, such as a serial ID or a modification time")
	}
	return s.validate(noColumn, checkNotNegative("Every", s.opts.Every), checkNotNegative("PageRows", s.opts.PageRows))
}

// Describe implements [source.Described].
func (s *pollInput) Describe() string {
	return fmt.Sprintf("sql: %v polled by %s", s.sourceInput, strings.Join(s.orderColumns, ", "))
}

// External implements [source.External].
func (*pollInput) External() {}

func (s *pollInput) Bounded() bool { return false }

func (s *pollInput) Splits(context.Context, int) ([]source.Split, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	return []source.Split{position{}.toSplit("rows", 0)}, nil
}

// A polledUpperBound is the highest cursor that a poll has seen. All rows up to that cursor are committed once
// PollOptions.Delay has passed, and the transactions that are open then have ended. This works for columns of any type.
type polledUpperBound struct {
	pollNumber        int // sequence number, from 1
	highestCursor     cursor
	newRows, seenRows int             // rows since the previous bound, and how many of them are in poller.seen
	requestedAt       model.Timestamp // last processing time before the poll
	polledAt          model.Timestamp // first processing time after the poll; MaxTimestamp until the clock advances
}

// maxSeenRows limits the row versions that a poller keeps until PollOptions.Delay has passed.
const maxSeenRows = 100_000

// maxPendingBounds limits the polls that wait behind a transaction which stays open.
const maxPendingBounds = 100_000

type seenRow struct {
	row    any // see pageReader.rows
	cursor cursor
}

// A poller reads a growing table. It polls for the highest cursor, waits until the rows below it are committed, and then
// extends its pageReader's key range up to that cursor.
type poller struct {
	pageReader
	opts                PollOptions
	pollInterval, delay time.Duration
	now, nextPoll       model.Timestamp

	pollCount                        int
	highestCursor                    cursor
	pendingBounds                    []polledUpperBound // oldest first
	currentBound, lastExhaustedBound polledUpperBound   // the end of the current range, and of the last exhausted range
	backlogPollNumber                int                // sequence number of the poll made by MarkBacklog

	barrier                    *dbtx.Barrier   // nil unless a bound waits for transactions
	awaitedPoll, committedPoll int             // the last poll that barrier covers, and the last one that may be read
	nextCheck, nextWarning     model.Timestamp // of barrier

	// A row that changes more often than PollOptions.Delay is always above the range that is read.
	expectedDone int64     // progress.Done at the end of the current range, according to the polls
	keepsRows    bool      // a range has had fewer rows than its polls counted
	seen         []seenRow // in cursor order
	// lastIncompletePoll is the last poll that may have missed a row which existed when the reader was opened.
	lastIncompletePoll int
}

// AdvanceProcessingTime implements [source.Clocked].
func (r *poller) AdvanceProcessingTime(now model.Timestamp) {
	if now > r.now { // if the clock has not advanced, now may be earlier than the last poll
		for i := len(r.pendingBounds) - 1; i >= 0 && r.pendingBounds[i].polledAt == model.MaxTimestamp; i-- {
			r.pendingBounds[i].polledAt = now
		}
	}
	r.now = now
}

// poll queries the highest cursor, queues it as a polledUpperBound, and adds the number of new rows to the lag.
func (r *poller) poll(ctx context.Context) error {
	if !r.opts.SkipNulls {
		if found, err := r.paginator.hasNull(ctx, 1); err != nil {
			return err
		} else if found {
			return misuseError{fmt.Errorf("a row has NULL in the polled column %q, so it cannot be read; set the column in such rows, or declare SkipNulls (in SQL, poll_skip_nulls = true)", r.opts.Column)}
		}
	}
	highest, err := r.paginator.lastCursor(ctx, r.highestCursor)
	if err != nil {
		return err
	}
	var n int64
	before := len(r.seen)
	if highest != nil {
		if n, err = r.paginator.countRows(ctx, r.highestCursor, highest); err == nil && r.keepsRows && before < maxSeenRows {
			r.seen, err = r.appendRange(ctx, r.seen, r.highestCursor, highest, maxSeenRows-before)
		}
		if err != nil {
			return err
		}
		r.highestCursor, r.progress.Total = highest, r.progress.Total+n
	}
	r.pollCount++
	m := polledUpperBound{r.pollCount, r.highestCursor, int(n), len(r.seen) - before, r.now, model.MaxTimestamp}
	if r.delay < 0 {
		m.polledAt = r.now
	}
	r.pendingBounds, r.nextPoll = append(r.pendingBounds, m), r.now.Add(r.pollInterval)
	return nil
}

// appendRange appends the first rows of (after, through] without moving the reader.
func (r *poller) appendRange(ctx context.Context, rows []seenRow, after, through cursor, limit int) ([]seenRow, error) {
	size := newPageSize(limit, math.MaxInt) // the callers take a short page for the whole range
	page := pageReader{input: r.input, newRow: r.newRow, paginator: r.paginator, pageSize: size, position: position{After: after, Through: through}}
	err := page.fetchPage(ctx)
	for i, row := range page.rows {
		rows = append(rows, seenRow{row, page.cursors[i*len(through):][:len(through)]})
	}
	return rows, err
}

// loadRange loads the current range as one page, and merges in the seen rows that have since been overwritten or
// deleted. A range that is too large is left to the pageReader, without those rows.
func (r *poller) loadRange(ctx context.Context, seen []seenRow) error {
	current, err := r.appendRange(ctx, nil, r.After, r.Through, 2*maxSeenRows)
	if err != nil || len(current) == 2*maxSeenRows {
		return err
	}
	indexes := map[string]int{} // from 1
	for i, s := range seen {
		indexes[fmt.Sprintf("%#v", s.cursor)] = i + 1
	}
	r.rows, r.cursors, r.nextRowIndex, r.isLastPage = r.rows[:0], r.cursors[:0], 0, true
	at, next := r.After, 0
	addGone := func(end int) { // these rows do not advance the position, because a row that committed late may sort below them
		for ; next < end; next++ {
			if at == nil {
				at = seen[next].cursor // no row is below it
			}
			r.rows, r.cursors = append(r.rows, seen[next].row), append(r.cursors, at...)
		}
	}
	for _, c := range current {
		if i := indexes[fmt.Sprintf("%#v", c.cursor)]; i > 0 {
			addGone(i - 1)
			next = i
		}
		r.rows, r.cursors, at = append(r.rows, c.row), append(r.cursors, c.cursor...), c.cursor
	}
	addGone(len(seen))
	return nil
}

// delayEndsAt returns when PollOptions.Delay ends for the first bound after a poll.
func (r *poller) delayEndsAt(poll int) model.Timestamp {
	i := poll - r.currentBound.pollNumber
	if i == len(r.pendingBounds) || r.pendingBounds[i].polledAt == model.MaxTimestamp {
		return model.MaxTimestamp
	}
	return r.pendingBounds[i].polledAt.Add(max(r.delay, 0))
}

// awaitTransactions advances committedPoll, once the transactions have ended that were open after the delay.
func (r *poller) awaitTransactions(ctx context.Context) error {
	if r.barrier == nil {
		for r.delayEndsAt(r.awaitedPoll) <= r.now {
			r.awaitedPoll++
		}
		r.barrier, r.nextWarning = new(dbtx.Barrier), r.now.Add(time.Minute)
	}
	bound := r.pendingBounds[r.awaitedPoll-r.currentBound.pollNumber-1]
	if !r.opts.AssumeShortTransactions && !bound.highestCursor.equal(r.Through) {
		const declare = "declare that no writing transaction outlasts the delay, with AssumeShortTransactions (in SQL, assume_short_transactions = true)"
		hasPassed, err := r.barrier.Passed(ctx, r.input.db, r.paginator.dialect)
		isHidden := errors.Is(err, dbtx.ErrHidden)
		if isHidden && r.opts.Delay == 0 {
			return misuseError{fmt.Errorf("polling could miss rows, because %w, or %s", err, declare)}
		}
		if !hasPassed && !isHidden {
			if r.now >= r.nextWarning {
				ctxlog.FromContext(ctx).Warn("sqlio: polling waits for open transactions", "input", r.input.String(), "transactions", r.barrier.Awaited, "to do", "end them, or "+declare)
				r.nextWarning = r.now.Add(time.Minute)
			}
			r.nextCheck = r.now.Add(min(r.pollInterval, 250*time.Millisecond))
			return err
		}
	}
	r.barrier, r.committedPoll = nil, r.awaitedPoll
	return nil
}

func (r *poller) read(ctx context.Context, limit int, emit func(row any)) (source.Status, error) {
	if r.now >= r.nextPoll && len(r.pendingBounds) < maxPendingBounds {
		if err := r.input.run(ctx, r.poll); err != nil {
			return source.Status{}, err
		}
	}
	if r.now >= max(r.delayEndsAt(r.committedPoll), r.nextCheck) {
		if err := r.input.run(ctx, r.awaitTransactions); err != nil {
			return source.Status{}, err
		}
	}
	var seen []seenRow
	if r.isExhausted() {
		for r.currentBound.pollNumber < r.committedPoll {
			r.currentBound, r.pendingBounds = r.pendingBounds[0], r.pendingBounds[1:]
			r.expectedDone += int64(r.currentBound.newRows)
			seen, r.seen = append(seen, r.seen[:r.currentBound.seenRows]...), r.seen[r.currentBound.seenRows:]
		}
		if r.currentBound.highestCursor != nil && !r.currentBound.highestCursor.equal(r.Through) {
			r.Through, r.isLastPage = r.currentBound.highestCursor, false
		}
	}
	if len(seen) > 0 {
		if err := r.input.run(ctx, func(ctx context.Context) error { return r.loadRange(ctx, seen) }); err != nil {
			return source.Status{}, err
		}
	}
	if err := r.emitRows(ctx, limit, r.fetchPage, emit); err != nil || !r.isExhausted() {
		return source.Status{}, err
	}
	if r.progress.Done < r.expectedDone && r.MayLackRows() { // the row has moved to the range of a later poll
		r.lastIncompletePoll = r.pollCount
	}
	r.keepsRows, r.expectedDone = r.keepsRows || r.progress.Done < r.expectedDone, r.progress.Done
	if r.lastExhaustedBound = r.currentBound; r.highestCursor.equal(r.Through) {
		r.progress.Total = r.progress.Done // counted rows may have been updated or deleted since
	}
	checkAt := max(r.delayEndsAt(r.committedPoll), r.nextCheck)
	if r.currentBound.pollNumber < r.committedPoll || checkAt <= r.now {
		return source.Status{}, nil
	}
	wait := min(r.nextPoll, checkAt).Sub(r.now)
	if n := len(r.pendingBounds); n > 0 && r.pendingBounds[n-1].polledAt == model.MaxTimestamp {
		wait = 0 // poll again soon: PollOptions.Delay starts only once the clock advances
	}
	return source.Status{ResumeAfter: max(wait, time.Millisecond)}, nil
}

// CaughtUp implements [source.CaughtUp]. It returns how long ago the reader was known to have no unread rows.
func (r *poller) CaughtUp() (time.Duration, bool) {
	if r.lastExhaustedBound.pollNumber == 0 || !r.isExhausted() {
		return 0, false
	}
	return r.now.Sub(r.lastExhaustedBound.requestedAt), true
}

// MayLackRows reports whether an initial row may be unread, because it keeps changing. A mirror then deletes nothing.
func (r *poller) MayLackRows() bool {
	return r.lastExhaustedBound.pollNumber <= r.lastIncompletePoll
}

// MarkBacklog implements [source.Backlogged]. It marks the current last row, up to which a drain reads.
func (r *poller) MarkBacklog(ctx context.Context) error {
	r.backlogPollNumber = r.pollCount + 1
	return r.input.run(ctx, r.poll)
}

// BacklogRead implements [source.Backlogged]. It reports whether the reader has reached the mark set by MarkBacklog.
func (r *poller) BacklogRead() bool {
	return r.lastExhaustedBound.pollNumber >= r.backlogPollNumber
}
