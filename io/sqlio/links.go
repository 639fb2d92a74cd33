package sqlio

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sinkcontract/linked"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/io/internal/dbcatalog"
)

// This file finds the foreign keys between the tables of sinks. A migration can add one at any time, so each commit looks.

// A sinkReference leads from the table of one sink, the parent, to that of another.
type sinkReference struct {
	// path has one foreign key, or several if deletions cascade through other tables.
	path      []dbcatalog.ForeignKey
	sink      *database
	sinkIndex int
	// sharesSession is set if both sinks have the same privileges, and resolve names alike.
	sharesSession bool
	involvesView  bool
}

func (r sinkReference) last() dbcatalog.ForeignKey { return r.path[len(r.path)-1] }

// cascades reports whether the deletion of a parent changes what the child's sink has written.
func (r sinkReference) cascades() bool {
	fields, _ := r.sink.upserter.row.fields() // the commit reports an invalid row type
	isWritten := func(column string) bool { return r.involvesView || indexOfColumn(fields, column) >= 0 }
	return r.last().DeletesChildren || r.last().UpdatesChildren && slices.ContainsFunc(r.last().Columns, isWritten)
}

// childrenOf returns the FROM and WHERE clauses that select the children of some parents, given those clauses for the parents.
func (r sinkReference) childrenOf(d dbcatalog.Dialect, parents string) string {
	for i, k := range r.path {
		table := d.QuoteName(k.Child)
		if i == len(r.path)-1 && r.involvesView { // the user may have no access to the underlying table
			table = d.QuoteTable(r.sink.upserter.table)
		}
		columns := strings.Join(lists.Map(k.Columns, d.Quote), ", ")
		ParentColumns := strings.Join(lists.Map(k.ParentColumns, d.Quote), ", ")
		parents = fmt.Sprintf(" FROM %s WHERE (%s) IN (SELECT %s%s)", table, columns, ParentColumns, parents)
	}
	return parents
}

func (d *database) locateTable(ctx context.Context, q dbcatalog.Executor) (dbcatalog.Location, error) {
	dialect, err := d.upserter.loadDialect(ctx, q)
	if err != nil {
		return dbcatalog.Location{}, err
	}
	at, err := dialect.Locate(ctx, q, d.upserter.table)
	if at.Database == "" { // SQLite in memory
		at.Database = fmt.Sprintf("%p", d.db)
	}
	if err == nil && at.Name.Table != "" {
		d.location.Store(new(at))
	}
	return at, err
}

// referencesFrom returns the references to the table of d from the given sinks, which may be nil.
func (d *database) referencesFrom(ctx context.Context, sinks []*database) ([]sinkReference, error) {
	if d.upserter == nil {
		return nil, nil
	}
	var search referenceSearch
	err := retry(ctx, func() error {
		at, err := d.locateTable(ctx, d.db)
		if err != nil {
			return err
		}
		search = referenceSearch{parent: d, at: at, sinks: sinks, isVisited: map[dbcatalog.Name]bool{at.Name: true}}
		return search.visit(ctx, at.Name, nil)
	})
	if err != nil {
		return nil, d.wrap(fmt.Errorf("listing the foreign keys to %s: %w", d.upserter.table, err))
	}
	return search.found, nil
}

type referenceSearch struct {
	parent    *database
	at        dbcatalog.Location // of the parent
	sinks     []*database
	isVisited map[dbcatalog.Name]bool
	found     []sinkReference
}

// visit follows the foreign keys to the table at the end of a path.
func (s *referenceSearch) visit(ctx context.Context, table dbcatalog.Name, path []dbcatalog.ForeignKey) error {
	keys, err := s.parent.slowLookups.ForeignKeysTo(ctx, s.at.Dialect, s.parent.db, table)
	if err != nil {
		return err
	}
	for _, k := range keys {
		longer := append(slices.Clip(path), k)
		endsCascade, err := s.addSinks(ctx, longer)
		if err != nil {
			return err
		}
		if endsCascade || !k.DeletesChildren || !s.parent.isChangelog || len(s.sinks) == 1 || s.isVisited[k.Child] {
			continue
		}
		s.isVisited[k.Child] = true
		if err := s.visit(ctx, k.Child, longer); err != nil {
			return err
		}
	}
	return nil
}

// addSinks adds the sinks that write the table at the end of a path. It reports whether no deletion may cascade to that table.
func (s *referenceSearch) addSinks(ctx context.Context, path []dbcatalog.ForeignKey) (endsCascade bool, _ error) {
	name := path[len(path)-1].Child
	isSame := s.at.Dialect.IsSameName
	for i, sink := range s.sinks {
		if sink == nil || sink.upserter == nil {
			continue
		}

		// The names are compared first, so that the outage of an unrelated database has no effect.
		_, table := dbcatalog.SplitTableName(sink.upserter.table)
		known, _ := sink.location.Load().(*dbcatalog.Location)
		if known != nil {
			table = known.Name.Table
		}
		if known != nil && !isSame(table, name.Table) {
			continue
		}
		at, err := sink.locateTable(ctx, sink.db)
		if err != nil && isSame(table, name.Table) {
			return false, err
		}

		if err == nil && at.Database == s.at.Database && isSame(at.Name.Schema, name.Schema) && isSame(at.Name.Table, name.Table) {
			r := sinkReference{path: path, sink: sink, sinkIndex: i, sharesSession: at.Session == s.at.Session, involvesView: at.IsView || s.at.IsView}
			s.found = append(s.found, r)
			endsCascade = endsCascade || sink.deletesOwnRows()
		}
	}
	return endsCascade, nil
}

// databaseOf returns nil unless s is a sink of this package.
func databaseOf(s linked.Sink) *database {
	if own, ok := s.(interface{ untyped() *database }); ok {
		return own.untyped()
	}
	return nil
}

func (d *database) untyped() *database { return d }

// Links implements [linked.Sink].
func (d *database) Links(ctx context.Context, sinks []linked.Sink) (links []linked.Link, _ error) {
	databases := lists.Map(sinks, databaseOf)
	d.peers.Store(databases)
	var references []sinkReference
	err := d.whileServerAnswers(ctx, func(ctx context.Context) (err error) {
		references, err = d.referencesFrom(ctx, databases)
		return err
	})
	for _, r := range references {
		if child := databases[r.sinkIndex]; child != d {
			links = append(links, linked.Link{
				Child: r.sinkIndex, ChildTable: child.upserter.table, ParentTable: d.upserter.table,
				Cascades: r.cascades() && d.isChangelog && child.deletesOwnRows(), SharesSession: r.sharesSession,
			})
		}
	}
	return links, err
}

// A referrer is a foreign key from a table of the same commit.
type referrer struct {
	sinkReference
	child *tableCommit
}

// orderTables finds the referrers of each table, and puts parents before their children. In a cycle, the order is arbitrary.
func (c *commit) orderTables(ctx context.Context) error {
	databases := lists.Map(c.tables, func(t *tableCommit) *database { return t.database })
	for _, t := range c.tables {
		if len(t.chunks) == 0 || !t.isLinked && !t.isChangelog {
			continue
		}
		references, err := t.referencesFrom(ctx, databases)
		if err != nil {
			return err
		}
		for _, r := range references {
			t.referrers = append(t.referrers, referrer{r, c.tables[r.sinkIndex]})
		}
	}

	var childrenFirst []*tableCommit
	isVisited := map[*tableCommit]bool{}
	var visit func(t *tableCommit)
	visit = func(t *tableCommit) {
		if isVisited[t] {
			return
		}
		isVisited[t] = true
		for _, r := range t.referrers {
			visit(r.child)
		}
		childrenFirst = append(childrenFirst, t)
	}
	for _, t := range slices.Backward(c.tables) {
		visit(t)
	}
	slices.Reverse(childrenFirst)
	c.tables = childrenFirst
	return nil
}
