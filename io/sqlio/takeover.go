package sqlio

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/io/internal/dberror"
)

// A takeover records that an element overwrote the row of a key, so that the displaced element's departure does not
// delete the new row, even after a restart. It is a row of the token table, which the sink can already write, and it
// commits with the rows. A displaced row that came from another job never departs, so a takeover expires like a token.
type takeover struct {
	owner     uint64 // see identify
	displaced int    // number of elements that have yet to leave the key; 0 if there is no takeover
}

// A takeover is stored in the column sink. No sink's name has a colon.
const (
	takeoverPrefix = "takeover:"
	takeoverFormat = takeoverPrefix + "%x:%d"
)

// sinkCall is a key in the context of a sink's calls of an Apply. Other callers may have no token table.
type sinkCall struct{}

func hasTokenTable(ctx context.Context) bool { return ctx.Value(sinkCall{}) != nil }

// A keyWrite is a buffered row of UpsertChanges.
type keyWrite struct {
	key          string
	owner        uint64
	row, element any
	gain         int // the change in the number of elements that have the key
}

// takeoverToken returns the primary key of a key's takeover. It depends on the type that identify hashes, because an
// owner is not recognized once that type has changed.
func (b *upsertBatch) takeoverToken(key string, element any) string {
	t := reflect.TypeOf(element).Elem()
	if kv, ok := element.(keyed); ok && kv.AnyKey() != nil {
		t = reflect.TypeOf(kv.AnyKey())
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %#v %s", b.fromClause, reflect.Zero(t), key))
	return fmt.Sprintf("key:%x", sum[:16])
}

// recordTakeovers is called before the buffered rows are written.
func (b *upsertBatch) recordTakeovers(ctx context.Context) error {
	if len(b.writes) == 0 {
		return nil
	}
	displaced, err := b.findDisplacing(ctx)
	if err != nil {
		return fmt.Errorf("looking up the keys of new rows: %w", err)
	}
	sharesKey := slices.ContainsFunc(b.writes, func(w keyWrite) bool { return w.gain > 1 })
	if exists, err := b.anyTakeoverExists(ctx); err != nil || !exists && displaced == nil && !sharesKey {
		return err
	}

	var tokens []string
	for _, w := range b.writes {
		tokens = append(tokens, b.takeoverToken(w.key, w.element))
	}
	takeovers, err := b.loadTakeovers(ctx, tokens)
	if err != nil {
		return err
	}
	for _, token := range displaced {
		takeovers[token] = takeover{displaced: takeovers[token].displaced + 1}
	}
	for i, w := range b.writes {
		t, exists := takeovers[tokens[i]]
		if w.gain > 1 { // findDisplacing has covered only the first arrival
			takeovers[tokens[i]] = takeover{w.owner, t.displaced + w.gain - 1}
		} else if exists {
			takeovers[tokens[i]] = takeover{w.owner, t.displaced + min(w.gain, 0)}
		}
	}
	return b.storeTakeovers(ctx, takeovers)
}

// anyTakeoverExists reports whether the token table has a takeover. Most have none, which saves a lookup for each key.
func (b *upsertBatch) anyTakeoverExists(ctx context.Context) (bool, error) {
	if b.checkedTakeovers {
		return b.hasTakeovers, nil
	}

	// The range lets the database use the index. It has only letters, because collations differ on punctuation.
	const query = "SELECT MIN(token) IS NOT NULL FROM millrace_commits WHERE token > 'key' AND token < 'kf' AND token LIKE 'key:%'"
	if err := b.tx.QueryRowContext(ctx, query).Scan(&b.hasTakeovers); err != nil {
		return false, fmt.Errorf("looking for overwritten keys in the table millrace_commits: %w", err)
	}
	b.checkedTakeovers = true
	return b.hasTakeovers, nil
}

// findDisplacing returns the tokens of the buffered rows with new keys that will overwrite another element's row.
func (b *upsertBatch) findDisplacing(ctx context.Context) (tokens []string, _ error) {
	arrivals := slices.DeleteFunc(slices.Clone(b.writes), func(w keyWrite) bool { return w.gain <= 0 })
	for chunk := range slices.Chunk(arrivals, b.keysPerMatch()) {
		query, args := b.matchQuery(lists.Map(chunk, func(w keyWrite) any { return w.row }), b.columnList(b.written))
		rows, err := b.tx.QueryContext(ctx, query, args...)
		if err != nil {
			return nil, err
		}
		for rows.Next() {
			var n int
			stored := reflect.New(reflect.TypeOf(chunk[0].row).Elem()).Interface()
			err := rows.Scan(append([]any{&n}, b.scanDestinations(stored)...)...) // sets n even if a field is not scannable
			if w := chunk[max(n, -n, 1)-1]; err != nil || !b.repeats(w, stored) {
				tokens = append(tokens, b.takeoverToken(w.key, w.element))
			}
		}
		if err := rows.Err(); err != nil { // Next has closed the rows
			return nil, err
		}
	}
	return tokens, nil
}

// repeats reports whether w writes a stored element again, as a new snapshot does for a whole table. An equal row may
// belong to another model.KV, unless the key of the KV is the database key.
func (b *upsertBatch) repeats(w keyWrite, stored any) bool {
	var key []string
	for i := range b.fields {
		if !reflect.DeepEqual(b.comparableValue(w.row, i), b.comparableValue(stored, i)) {
			return false
		}
		if slices.Contains(b.keyFieldIndexes, i) {
			key = append(key, fmt.Sprint(b.fieldValue(w.row, i)))
		}
	}
	kv, ok := w.element.(keyed)
	return !ok || strings.Trim(fmt.Sprint(kv.AnyKey()), "{}") == strings.Join(key, " ")
}

// leaveTakeover records that an element has left a key, and reports whether the key's row belongs to another element.
func (b *upsertBatch) leaveTakeover(ctx context.Context, key string, element any, identifiable bool) (displaced bool, err error) {
	if exists, err := b.anyTakeoverExists(ctx); !exists {
		return false, err
	}
	token := b.takeoverToken(key, element)
	takeovers, err := b.loadTakeovers(ctx, []string{token})
	t, ok := takeovers[token]
	if err != nil || !ok {
		return false, err
	}
	if displaced = identifiable && t.owner != identify(element); displaced {
		t.displaced--
	} else {
		t.displaced = 0
	}
	return displaced, b.storeTakeovers(ctx, map[string]takeover{token: t})
}

func whereTokenIn(tokens []string) string {
	return " FROM millrace_commits WHERE token IN ('" + strings.Join(tokens, "', '") + "')"
}

func (b *upsertBatch) loadTakeovers(ctx context.Context, tokens []string) (map[string]takeover, error) {
	if len(tokens) == 0 {
		return nil, nil
	}
	rows, err := b.tx.QueryContext(ctx, "SELECT token, sink"+whereTokenIn(tokens))
	if err != nil {
		return nil, fmt.Errorf("looking up overwritten keys in the table millrace_commits: %w", err)
	}
	defer rows.Close()
	takeovers := map[string]takeover{}
	for rows.Next() {
		var token, text string
		var t takeover
		if err = rows.Scan(&token, &text); err == nil {
			_, err = fmt.Sscanf(text, takeoverFormat, &t.owner, &t.displaced)
		}
		if err != nil {
			return nil, fmt.Errorf("reading token %s of the table millrace_commits: %w; delete that row", token, err)
		}
		takeovers[token] = t
	}
	return takeovers, rows.Err()
}

// storeTakeovers deletes and reinserts the rows, because the sink may lack the UPDATE privilege.
func (b *upsertBatch) storeTakeovers(ctx context.Context, takeovers map[string]takeover) error {
	if len(takeovers) == 0 {
		return nil
	}
	b.hasTakeovers = true
	var tuples []string
	for token, t := range takeovers {
		if t.displaced > 0 {
			tuples = append(tuples, fmt.Sprintf("('%s', '"+takeoverFormat+"', '%s')", token, t.owner, t.displaced, formatSortableTime(time.Now())))
		}
	}
	_, err := b.tx.ExecContext(ctx, "DELETE"+whereTokenIn(slices.Collect(maps.Keys(takeovers))))
	if err == nil && len(tuples) > 0 {
		_, err = b.tx.ExecContext(ctx, "INSERT INTO millrace_commits (token, sink, committed_at) VALUES "+strings.Join(tuples, ", "))
	}
	if err != nil {
		return causedError{fmt.Errorf("recording overwritten keys in the table millrace_commits: %w", err), dberror.NotARow}
	}
	return nil
}
