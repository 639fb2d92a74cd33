package clickhouseio

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/io/internal/commitbuffer"
)

// A window is the deduplication window of a table that receives the inserted rows. Each partition of each insert takes
// an entry, and a restart repeats all inserts of a commit, so a commit must not take more entries than the window has.
//
// Each shard has an equal share. Shards cannot borrow from each other: they may commit in different processes, and a
// restart could otherwise admit different batches than a refused attempt did, and evict that attempt's entries.
type window struct {
	alter       string // the statement that resizes the window, without the size
	size        int64
	weight      int64 // entries per partition of an insert; several views may write to one table
	partitioned bool
}

func (w *window) share(l *commitbuffer.Lane) int64 { return w.size / (w.weight * int64(l.Shards)) }

// insertWithinWindows calls insert with a limit on the number of partitions, which the server checks before it writes
// to a table. The server does not report the actual number, so the limit starts low, grows after each refusal, and is
// charged in full. The charges overestimate by at most a quarter, plus a sixteenth of the share.
func (t *table) insertWithinWindows(l *commitbuffer.Lane, rows int, settings url.Values, insert func() error) error {
	share := int64(math.MaxInt64)
	for _, w := range t.windows {
		if w.partitioned {
			share = min(share, w.share(l))
		} else if int64(l.Index) >= w.share(l) {
			return t.windowError(l, max(w.share(l), int64(l.Len)/10+1))
		}
	}
	if share == math.MaxInt64 {
		return insert()
	}
	left, limit := share-l.Cost, max(1, min(int64(rows), share/int64(16*l.Len)))
	for refused := int64(0); refused < left; refused, limit = limit, limit+limit/4+1 {
		limit = min(limit, left, t.maxPartitions)
		settings.Set("max_partitions_per_insert_block", strconv.FormatInt(limit, 10))
		err := insert()
		if err == nil {
			l.Cost += limit
		}
		if e := (serverError{}); !errors.As(err, &e) || !e.hasTooManyPartitions() || limit == t.maxPartitions {
			return err
		}
	}
	return t.windowError(l, max(share, int64(l.Len)))
}

// windowError lists the statements that raise a shard's share of each window to ten times the given one.
func (t *table) windowError(l *commitbuffer.Lane, share int64) error {
	var statements []string
	for _, w := range t.windows {
		if w.share(l) < 10*share {
			statements = append(statements, fmt.Sprint(w.alter, 10*share*w.weight*int64(l.Shards)))
		}
	}
	return fmt.Errorf("the inserts of a task or key group need more than its share (1/%d) of the deduplication window, and a restart could repeat them; the rows are kept, so run %s",
		l.Shards, strings.Join(statements, "; "))
}

// readTableSetting returns a numeric setting of a MergeTree table, or 0 if the server lacks it.
func readTableSetting(ctx context.Context, c *client, info *tableInfo, setting string) (int64, error) {
	defaults, err := readSettings(ctx, c, "system.merge_tree_settings WHERE name = "+quoteText(setting))
	text := defaults[setting]
	if m := regexp.MustCompile(`\b` + setting + ` = '?(\d+)`).FindStringSubmatch(info.Definition); m != nil {
		text = m[1]
	}
	n, _ := strconv.ParseInt(text, 10, 64)
	return n, err
}

// minTokenLifetime is the outage, in seconds, that a replicated table should cover.
const minTokenLifetime = 24 * 60 * 60

func (t *table) checkTokenLifetime(ctx context.Context, c *client, info *tableInfo) error {
	const setting = "replicated_deduplication_window_seconds"
	seconds, err := readTableSetting(ctx, c, info, setting)
	if seconds > 0 && seconds < minTokenLifetime {
		t.lifetimeRemedies = append(t.lifetimeRemedies,
			fmt.Sprintf("ALTER TABLE %s.%s MODIFY SETTING %s = %d", quoteName(info.Database), quoteName(info.Name), setting, 7*minTokenLifetime))
	}
	return err
}

// lifetimeWeakness returns the reason why a restart after a long outage repeats rows, or "".
func (t *table) lifetimeWeakness() string {
	if len(t.lifetimeRemedies) == 0 {
		return ""
	}
	return "a replicated table forgets its inserts in less than a day, so a restart after a longer outage repeats rows; run " + strings.Join(t.lifetimeRemedies, "; ")
}

// logRepeatedInserts is called before the first insert. The server does not show whether it still has a token, so the
// sink can only name the condition under which it does not.
func (w *tableWriter) logRepeatedInserts(ctx context.Context, t *table) {
	if len(t.windows) > 0 && !w.hasOpened.Load() {
		ctxlog.FromContext(ctx).Info("repeating the inserts of the restored checkpoint; ClickHouse stores them twice if they have left its deduplication window", "table", w.Table)
	}
}
