package databases_test

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/testing/sourcetest"
)

// A poller reads a polling source with an injected clock.
type poller struct {
	source.Reader[item]
	t   *testing.T
	src source.Source[item]
	now model.Timestamp
}

func newPoller(t *testing.T, db testDatabase, opts sqlio.PollOptions) *poller {
	p := &poller{t: t, src: sqlio.PollSource[item](db.DB, opts)}
	splits, err := p.src.Splits(t.Context(), 1)
	check(t, err)
	p.open(splits[0])
	return p
}

func (p *poller) open(s source.Split) {
	var err error
	p.Reader, err = p.src.Open(p.t.Context(), s)
	check(p.t, err)
}

// advance reads for the duration d, and compares the emitted rows with want.
func (p *poller) advance(d time.Duration, want ...int64) {
	p.t.Helper()
	var got []int64
	for end := p.now.Add(d); p.now < end; {
		p.Reader.(source.Clocked).AdvanceProcessingTime(p.now)
		status, err := p.Read(p.t.Context(), 100, func(v *item, _ model.Timestamp) { got = append(got, v.ID) })
		check(p.t, err)
		p.now = min(end, p.now.Add(status.ResumeAfter))
	}
	if !slices.Equal(got, want) {
		p.t.Errorf("got rows %v, want %v", got, want)
	}
}

func TestPollSatisfiesTheSourceContract(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, "CREATE TABLE events (id INT PRIMARY KEY, version INT)", "INSERT INTO events VALUES (1, 7), (2, 7), (3, 7), (4, 5), (5, NULL), (6, 8)")
		opts := sqlio.PollOptions{Table: "events", Column: "version", Key: []string{"id"}, Delay: -1, PageRows: 2, SkipNulls: true, AssumeShortTransactions: true}
		sourcetest.Check(t, sqlio.PollSource[item](db.DB, opts), items(1, 2, 3, 4, 6))
	})
}

func TestPollWaitsForTransactionsThatCommitOutOfOrder(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, "CREATE TABLE events (id INT PRIMARY KEY, version INT)")
		p := newPoller(t, db, sqlio.PollOptions{Table: "events", Column: "version", Key: []string{"id"}, AssumeShortTransactions: true})
		p.advance(10 * time.Second)

		db.exec(t, "INSERT INTO events VALUES (5, 20)")
		p.advance(4 * time.Second)
		if lag := p.Progress(); lag.Total-lag.Done != 1 {
			t.Errorf("progress is %+v, want a lag of one row", lag)
		}
		db.exec(t, "INSERT INTO events VALUES (9, 10), (4, 20)") // a lower value and a tie, within the delay
		p.advance(3*time.Second, 9, 4, 5)
		if ago, known := p.Reader.(source.CaughtUp).CaughtUp(); !known || ago < 5*time.Second {
			t.Errorf("caught up %v ago (%v), want at least the delay", ago, known)
		}

		p.open(p.Position())
		db.exec(t, "INSERT INTO events VALUES (6, 20), (1, 15)", "UPDATE events SET version = 30 WHERE id = 9")
		p.advance(7*time.Second, 6, 9) // row 1 was committed after the delay, and violates the assumption
		if lag := p.Progress(); lag.Total != lag.Done {
			t.Errorf("progress is %+v, want no lag", lag)
		}
	})
}

func TestDrainWaitsForRowsWithinTheDelay(t *testing.T) {
	db := newDatabase(t, "sqlite")
	db.exec(t, "CREATE TABLE events (id INT PRIMARY KEY)")
	p := newPoller(t, db, sqlio.PollOptions{Table: "events", Column: "id", Every: time.Hour})
	p.advance(time.Minute)
	db.exec(t, "INSERT INTO events VALUES (1)")
	backlog := p.Reader.(source.Backlogged)
	check(t, backlog.MarkBacklog(t.Context()))
	if p.advance(time.Second); backlog.BacklogRead() {
		t.Error("the backlog is reported as read before its row")
	}
	if p.advance(5*time.Second, 1); !backlog.BacklogRead() {
		t.Error("the backlog is not reported as read")
	}
}

func TestPollRejectsATiedRowWithANullKey(t *testing.T) {
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, "CREATE TABLE events (id INT, k INT, version INT)", "INSERT INTO events VALUES (1, 1, 5)")
		opts := sqlio.PollOptions{Table: "events", Column: "version", Key: []string{"k"}, Delay: -1, AssumeShortTransactions: true}
		resumed := newPoller(t, db, opts)
		resumed.advance(time.Second, 1)
		db.exec(t, "INSERT INTO events VALUES (2, NULL, 5), (3, 3, 5)")
		for _, p := range []*poller{resumed, newPoller(t, db, opts)} {
			p.Reader.(source.Clocked).AdvanceProcessingTime(p.now)
			_, err := p.Read(t.Context(), 100, func(*item, model.Timestamp) {})
			wantError(t, err, "a row has NULL")
		}
		opts.Table, opts.Query = "", "SELECT * FROM events WHERE k IS NOT NULL"
		newPoller(t, db, opts).advance(time.Second, 1, 3)
	})
}

func TestPollEmitsARowThatChangesMoreOftenThanTheDelay(t *testing.T) {
	type event struct{ ID, Version int64 }
	everyDialect(t, func(t *testing.T, db testDatabase) {
		db.exec(t, "CREATE TABLE events (id INT PRIMARY KEY, version INT)", "INSERT INTO events VALUES (0, 0)")
		src := sqlio.PollSource[event](db.DB, sqlio.PollOptions{Table: "events", Column: "version", Key: []string{"id"}, AssumeShortTransactions: true})
		splits, err := src.Splits(t.Context(), 1)
		check(t, err)
		r, err := src.Open(t.Context(), splits[0])
		check(t, err)
		var got []event
		var hot, others int
		const seconds = 40
		for second := 1; second <= seconds+10; second++ {
			if second <= seconds {
				db.exec(t, fmt.Sprintf("UPDATE events SET version = %d WHERE id = 0", 10*second), fmt.Sprintf("INSERT INTO events VALUES (%d, %d)", second, 10*second+second%3-1))
			}
			if second == 20 {
				r, err = src.Open(t.Context(), r.Position())
				check(t, err)
			}
			for tick := range 100 {
				r.(source.Clocked).AdvanceProcessingTime(model.Timestamp(0).Add(time.Duration(second)*time.Second + time.Duration(tick)))
				_, err := r.Read(t.Context(), 1, func(e *event, _ model.Timestamp) {
					if got = append(got, *e); e.ID > 0 {
						others++
					} else if second <= seconds {
						hot++
					}
				})
				check(t, err)
			}
		}
		ordered := slices.IsSortedFunc(got, func(a, b event) int { return cmp.Or(cmp.Compare(a.Version, b.Version), cmp.Compare(a.ID, b.ID)) })
		if hot < 10 || others != seconds || !ordered || !slices.Contains(got, event{0, 10 * seconds}) || len(slices.Compact(slices.Clone(got))) != len(got) {
			t.Errorf("got %d versions of the row while it changed, and %d other rows: %v", hot, others, got)
		}
	})
}

func TestPollIsIncompleteUntilARowThatKeepsChangingIsRead(t *testing.T) {
	db := newDatabase(t, "sqlite")
	db.exec(t, "CREATE TABLE events (id INT PRIMARY KEY, version INT)", "INSERT INTO events VALUES (1, 1), (2, 2)")
	p := newPoller(t, db, sqlio.PollOptions{Table: "events", Column: "version", Key: []string{"id"}})
	read := map[int64]bool{}
	for i := 0; p.Reader.(interface{ MayLackRows() bool }).MayLackRows(); i++ {
		if i == 30 {
			t.Fatal("the reader stays incomplete")
		}
		p.Reader.(source.Clocked).AdvanceProcessingTime(p.now.Add(time.Duration(i) * time.Second))
		_, err := p.Read(t.Context(), 100, func(v *item, _ model.Timestamp) { read[v.ID] = true })
		check(t, err)
		db.exec(t, "UPDATE events SET version = version + 1 WHERE id = 2")
	}
	if len(read) != 2 {
		t.Errorf("the reader is complete after the rows %v", read)
	}
}
