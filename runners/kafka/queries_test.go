package kafka_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// publishes makes the application publish a queryable row for each of the first forty numbers. Together, the rows
// exceed the maximum record size.
func (w *kafkaTestEnv) publishes() *queries.Table[string, string] {
	table := new(queries.Table[string, string])
	w.build = func(p *model.Pipeline) {
		*table = queries.Publish(transforms.Map(transforms.Read(p, w.feed), func(n int64) model.KV[string, string] { return model.KVOf(rowKey(n), rowValue(n)) }), "rows")
	}
	w.feed.release(10)
	return table
}

func rowKey(n int64) string   { return fmt.Sprintf("\xff%02d", n) }
func rowValue(n int64) string { return strings.Repeat(fmt.Sprint(n%10), 100_000) }

func (m *member) hasRows(table *queries.Table[string, string], n int) {
	m.w.t.Helper()
	m.w.until("all rows are there", func() bool {
		page, err := table.First(m.w.t.Context(), m.Job, 0)
		m.w.must(err)
		return len(page.Rows) == n
	})
}

func TestAnyMemberAnswersForAllKeys(t *testing.T) {
	w := newKafkaTestEnv(t)
	table := w.publishes()
	members := []*member{w.start(nil), w.start(nil)}
	for _, m := range members {
		m.has(groups / 2)
	}
	for _, m := range members {
		m.hasRows(table, 40)
		for n := range int64(41) {
			if row, found, err := table.Get(t.Context(), m.Job, rowKey(n)); err != nil || found != (n < 40) || found && row.Value != rowValue(n) {
				t.Fatalf("row %d: found=%v, error %v", n, found, err)
			}
		}
		page, err := table.Range(t.Context(), m.Job, rowKey(5), rowKey(30), 20)
		if err != nil || len(page.Rows) != 20 || page.Rows[0].Key != rowKey(5) || page.Rows[19].Key != rowKey(24) || page.Next != rowKey(25) {
			t.Errorf("the range has %d rows and the cursor %q: %v", len(page.Rows), page.Next, err)
		}
		if page, err := table.Prefix(t.Context(), m.Job, "\xff3", 0); err != nil || len(page.Rows) != 10 || page.More {
			t.Errorf("the prefix has %d rows: %v", len(page.Rows), err)
		}
	}
	if _, err := members[0].Job.(runners.Querier).Query(t.Context(), runners.Query{Table: "others"}); !errors.Is(err, runners.ErrNoTable) {
		t.Errorf("querying an unknown table: %v", err)
	}
}

// Key k occurs only at k tenths of a second. The watermark stops at one second.
func TestSilentKeysExpireAndCursorsWorkAcrossMembers(t *testing.T) {
	w := newKafkaTestEnv(t)
	w.build = func(p *model.Pipeline) {
		keys := transforms.Map(transforms.Read(p, w.feed), func(n int64) string { return rowKey(n / splits) })
		windows := model.WindowingStrategy{Windows: windowing.Sliding{Size: 200 * time.Millisecond, Every: 100 * time.Millisecond}}
		queries.Publish(transforms.Count(transforms.Window(keys, windows)), "counts")
	}
	w.feed.release(10)
	m := w.start(nil)
	w.start(nil)
	m.has(groups / 2)
	w.until("only the keys of the last window are left", func() bool {
		var keys []any
		for q := (runners.Query{Table: "counts", Limit: 1}); ; {
			answer, err := m.Job.(runners.Querier).Query(t.Context(), q)
			w.must(err)
			_, err = json.Marshal(answer)
			w.must(err)
			for _, row := range answer.Rows {
				keys = append(keys, row.Key)
			}
			if answer.Next == nil {
				return slices.Equal(keys, []any{rowKey(8), rowKey(9)})
			}
			q.From = *answer.Next
		}
	})
}

func TestAQueryWaitsForTheKeyGroupsOfADeadMember(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it waits for session timeouts")
	w := newKafkaTestEnv(t)
	table := w.publishes()
	stays, dies := w.start(withShortSessionTimeout), w.start(withShortSessionTimeout)
	stays.has(groups / 2)
	dies.has(groups / 2)
	stays.hasRows(table, 40)
	dies.kill()
	<-dies.Done()
	stays.hasRows(table, 40)
	if _, err := table.First(t.Context(), dies.Job, 0); err == nil || !strings.Contains(err.Error(), "this worker has ended") {
		t.Errorf("querying a stopped worker: %v", err)
	}
}

func TestAnAppWorksWithoutItsTopicOfQueries(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w := newKafkaTestEnv(t)
	w.ran()
	w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.CreateTopics}, Err: kerr.TopicAuthorizationFailed, Count: -1})
	table := w.publishes()
	dropping := func(r *kafka.Runner) { r.AllowDropped = true }
	m := w.start(dropping)
	m.hasRows(table, 40) // the only worker owns all rows
	w.start(dropping)
	m.has(groups / 2)
	w.until("the member warns", func() bool { return strings.Contains(m.said(), "queries may not reach other workers") })
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if _, err := table.First(ctx, m.Job, 0); err == nil || !strings.Contains(err.Error(), "have not answered") || !strings.Contains(err.Error(), "the user needs CREATE") {
		t.Errorf("the error is: %v", err)
	}
}
