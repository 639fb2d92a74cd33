// Package query executes queries against the rows that tasks hold. It parses keys, reads from the tasks that own
// them, and merges the results.
//
// It is independent of how a runner reaches its tasks. It never modifies a task, and results share no memory with
// one.
package query

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/queryable"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/runners"
)

// A Lookup is a query that has been validated against its table.
type Lookup struct {
	// Stage is the stage that holds the rows.
	Stage *plan.Stage

	table            *engine.QueryableTableInfo
	key, from, to    any // pointers to the requested key and to the range bounds, or nil
	prefix           string
	extractKeyPrefix func(key any) string
	limit            int
}

// New validates q. Its error wraps [runners.ErrNoTable] or [runners.ErrBadQuery].
func New(pl *plan.Plan, q runners.Query) (*Lookup, error) {
	var names []string
	for _, s := range pl.Stages {
		table := engine.QueryableTableInfoOf(s.Head)
		if table == nil {
			continue
		}
		if names = append(names, table.Table); table.Table != q.Table {
			continue
		}
		l := &Lookup{Stage: s, table: table, prefix: q.Prefix, limit: cmp.Or(q.Limit, runners.DefaultRows)}
		if err := l.parseQuery(q); err != nil {
			return nil, fmt.Errorf("%w to the table %s: %w", runners.ErrBadQuery, q.Table, err)
		}
		return l, nil
	}
	if names == nil {
		return nil, fmt.Errorf("%w: %q; the pipeline has none: create one with queries.Publish", runners.ErrNoTable, q.Table)
	}
	return nil, fmt.Errorf("%w: %q; the pipeline has %s", runners.ErrNoTable, q.Table, strings.Join(names, ", "))
}

func (l *Lookup) parseQuery(q runners.Query) (err error) {
	t := l.table.Keys.Type()
	if q.Prefix != "" {
		l.extractKeyPrefix = keyPrefixExtractor(t)
	}
	switch {
	case q.Key != nil && (q.From != nil || q.To != nil || q.Prefix != "" || q.Limit != 0):
		return errors.New("a key cannot be combined with a range, prefix or limit")
	case q.Limit < 0 || q.Limit > runners.MaxRows:
		return fmt.Errorf("the query's limit is %d, but must be from 1 to %d; to read more, query again from the next key", q.Limit, runners.MaxRows)
	case q.Prefix != "" && l.extractKeyPrefix == nil:
		return fmt.Errorf("the query has a prefix, but keys of type %v do not begin with a string, or are ordered by their own encoding; use a range", t)
	}
	return engine.CallWithRecover(func() error { // parsing a key may run user code
		var errs [3]error
		l.key, errs[0] = convertKey(t, q.Key)
		l.from, errs[1] = l.resolveRangeBound(q.From)
		l.to, errs[2] = l.resolveRangeBound(q.To)
		return errors.Join(errs[:]...)
	})
}

// A TaskVisitor pauses the task with the given index, and calls f with that task's queryable table.
type TaskVisitor func(task int, f func(*queryable.QueryableTable)) error

// Answer reads the rows from the tasks of the stage, one after another.
func (l *Lookup) Answer(tasks int, visit TaskVisitor) (runners.Answer, error) {
	found := EmptyResult()
	for _, task := range l.CandidateTasks(backend.DefaultKeyGroups, tasks) {
		var partial PartialResult
		var failed error
		if err := visit(task, func(s *queryable.QueryableTable) { partial, failed = l.Read(s) }); err != nil || failed != nil {
			return runners.Answer{}, cmp.Or(err, failed)
		}
		l.Merge(&found, partial)
	}
	return l.Finish(found)
}

// CandidateTasks returns the tasks that may hold matching rows, given the number of key groups and the number of all tasks.
func (l *Lookup) CandidateTasks(groups, all int) (list []int) {
	if l.key != nil {
		return []int{backend.OwnerOfGroup(backend.KeyGroup(l.table.Keys.Hash(l.key), groups), groups, all)}
	}
	for task := range all {
		list = append(list, task)
	}
	return list
}

// PartialResult is the partial result of a lookup, from some of the tasks.
type PartialResult struct {
	watermark model.Timestamp
	rows      []queryable.Row
}

// EmptyResult returns a result without rows, into which others can be merged.
func EmptyResult() PartialResult { return PartialResult{watermark: model.MaxTimestamp} }

// Read returns the result from one task, which must be paused.
func (l *Lookup) Read(s *queryable.QueryableTable) (PartialResult, error) {
	found := PartialResult{watermark: s.Watermark()}
	if err := engine.CallWithRecover(func() (err error) { // decoding may run user code
		found.rows, err = l.readMatchingRows(s)
		return err
	}); err != nil {
		return found, fmt.Errorf("reading the table %s: %w", l.table.Table, err)
	}
	return found, nil
}

// Merge merges the second partial result into the first.
func (l *Lookup) Merge(into *PartialResult, partial PartialResult) {
	into.watermark, into.rows = min(into.watermark, partial.watermark), append(into.rows, partial.rows...)
	slices.SortFunc(into.rows, func(x, y queryable.Row) int { return l.table.Compare(x.Key, y.Key) })
	if len(into.rows) > l.limit { // narrow the range, so that later tasks skip rows beyond the limit
		into.rows, l.to = into.rows[:l.limit+1], into.rows[l.limit].Key
	}
}

// Finish converts the merged partial results of all tasks to the query's answer.
func (l *Lookup) Finish(all PartialResult) (runners.Answer, error) {
	a := runners.Answer{Table: l.table.Table, Watermark: all.watermark, Rows: []runners.Row{}}
	if err := engine.CallWithRecover(func() error { return l.fillAnswer(&a, all.rows) }); err != nil {
		return runners.Answer{}, fmt.Errorf("reading the table %s: %w", l.table.Table, err)
	}
	return a, nil
}

// readMatchingRows returns one task's matching rows: up to limit+1, so that the extra row gives the key of the next page.
func (l *Lookup) readMatchingRows(s *queryable.QueryableTable) ([]queryable.Row, error) {
	if l.key == nil {
		return s.Scan(queryable.KeyRange{Before: l.isBeforeRange, Within: l.isWithinRange, From: l.startSortKey()}, l.limit+1)
	}
	row, found, err := s.Get(l.key)
	if !found {
		return nil, err
	}
	return []queryable.Row{row}, nil
}

// startSortKey returns the sort key at which the scan starts.
func (l *Lookup) startSortKey() []byte {
	if l.from != nil && !l.isBeforeRange(l.from) {
		return l.table.Rank(nil, l.from)
	}
	return appendStringPrefix(nil, l.prefix)
}

func (l *Lookup) isBeforeRange(key any) bool {
	return l.from != nil && l.table.Compare(key, l.from) < 0 || l.prefix != "" && l.extractKeyPrefix(key) < l.prefix
}

func (l *Lookup) isWithinRange(key any) bool {
	return (l.to == nil || l.table.Compare(key, l.to) < 0) && (l.prefix == "" || strings.HasPrefix(l.extractKeyPrefix(key), l.prefix))
}

// fillAnswer stores deep copies of the rows in the answer. The tasks need not be paused during the copy, because values
// are never modified after they have been shuffled.
func (l *Lookup) fillAnswer(a *runners.Answer, rows []queryable.Row) error {
	if len(rows) > l.limit {
		next, err := l.formatRangeBound(rows[l.limit].Key)
		if err != nil {
			return err
		}
		a.Next, a.NextKey, rows = &next, pointee(rows[l.limit].Key), rows[:l.limit]
	}
	for _, r := range rows {
		if err := deepCopy(l.table.Values, r.Value); err != nil {
			return err
		}
		a.Rows = append(a.Rows, runners.Row{Key: pointee(r.Key), Value: pointee(r.Value), Timestamp: r.Timestamp, Window: r.Window})
	}
	return nil
}

// deepCopy replaces the value that p points to with a deep copy.
func deepCopy(valueCoder *coder.Untyped, p any) error {
	b, err := valueCoder.Append(nil, p)
	if err != nil {
		return err
	}
	reflect.ValueOf(p).Elem().SetZero()
	_, err = valueCoder.Decode(b, p)
	return err
}

func pointee(p any) any { return reflect.ValueOf(p).Elem().Interface() }
