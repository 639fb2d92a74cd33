package script

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/model"
)

// This file chooses the columns of the tables that declare none, when a stored job starts after a migration.
//
// The names and the state of transforms depend on all columns of a table. A table therefore keeps its stored schema if the
// script uses the same columns with it as with the server's. Only planning shows which columns those are, so the script is
// planned several times, in pipelines that never run.

// A schemaChoice has a schema for each table, by name.
type schemaChoice map[string]schema

func (c schemaChoice) with(table string, s schema) schemaChoice {
	changed := maps.Clone(c)
	changed[table] = s
	return changed
}

// A resolver chooses the schemas of one script.
type resolver struct {
	session    *Session
	statements []syntax.Statement
	configure  func(*Session)

	stored, server schemaChoice
	// migrated names the tables whose two schemas differ, in the order of the script.
	migrated []string
}

// ResolveSchemas compares the tables of a script with those of the job that p continues, and chooses their columns and their
// storage. Call it before executing the statements. The function must give a new session the connectors, functions and
// settings of s.
func (s *Session) ResolveSchemas(p *model.Pipeline, statements []syntax.Statement, configure func(*Session)) {
	for _, statement := range statements {
		if set, ok := statement.(*syntax.Set); ok && set.Name.Text == planVersionSetting {
			s.set(set)
		}
	}
	r := &resolver{session: s, statements: statements, configure: configure, stored: schemaChoice{}, server: schemaChoice{}}
	s.schemas = schemaChoice{}
	job, isKnown := resolved.JobOf(p)
	if isKnown {
		s.isScripted = job.IsScripted
		declareServerColumns(statements, job.ServerColumns)
		s.storedJob = job.Read
		s.Version.Stored = job.Read
		s.Version.HasBarriers = job.HasBarriers
		r.chooseSchemas(job)
	} else if resolved.IsTest(p) {
		s.Version.Stored = func() (resolved.Record, error) { return resolved.Record{IsNew: true}, nil }
	}
	r.chooseStorages(job)
}

func (r *resolver) chooseSchemas(job resolved.StoredJob) {
	s := r.session
	for _, statement := range r.statements {
		if c, ok := statement.(*syntax.CreateTable); ok {
			r.addTable(c, job)
		}
	}

	if job.IsFrozen || r.migrated == nil {
		s.schemas = r.stored
		return
	}
	s.schemas = r.choose()
	r.report(job.Log, s.schemas)
}

// addTable reads both schemas of a table, if it declares no columns and the job has stored some.
func (r *resolver) addTable(c *syntax.CreateTable, job resolved.StoredJob) {
	if slices.ContainsFunc(c.Columns, func(def syntax.ColumnDef) bool { return def.Generated == nil }) {
		return
	}
	connector, pos := r.session.connectorOf(c)
	if known := r.session.Connectors[connector]; known == nil || !known.StoresSchema {
		return
	}

	name := c.Name.Text
	record, err := job.Read()
	c.Name.Check(err)
	all := record.Schemas
	i := slices.IndexFunc(all, func(s resolved.Schema) bool { return s.Table == name })
	if i < 0 {
		return
	}
	r.stored[name] = all[i].Columns
	if job.IsFrozen {
		return
	}

	t := r.session.newTable(pos, name, connector, c.Options)
	t.FormerColumns = r.stored[name].names()
	err = t.tryInfer(c.Name.Pos)
	if outage.Is(err) {
		// The job then treats a migration like one that happens while it runs.
		job.Log.Warn("the server of a table is unavailable, so the job keeps the table's stored columns", "table", name, "error", err)
		r.server[name] = r.stored[name]
		return
	}
	c.Name.Check(err)
	r.server[name] = t.schema
	if !slices.Equal(r.stored[name], t.schema) {
		r.migrated = append(r.migrated, name)
	}
}

func (r *resolver) choose() schemaChoice {
	for _, choice := range r.candidates() {
		if reference, err := r.plan(choice); err == nil {
			return r.preferStored(choice, reference)
		}
	}

	// Executing the script reports the mistake.
	return r.server
}

// candidates returns the choices that agree with the servers, best first. All but the first hide added columns, which can
// make a name ambiguous, or leave INSERT INTO with too few values.
func (r *resolver) candidates() []schemaChoice {
	hiddenInSinks := maps.Clone(r.server)
	hiddenInAll := maps.Clone(r.server)
	for _, name := range r.migrated {
		hiddenInAll[name] = r.server[name].limitedTo(r.stored[name])
		if r.isSink(name) {
			hiddenInSinks[name] = hiddenInAll[name]
		}
	}

	all := []schemaChoice{r.server, hiddenInSinks, hiddenInAll}

	// An edit may use a new column of one table.
	for _, name := range r.migrated {
		all = append(all, hiddenInSinks.with(name, r.server[name]), hiddenInAll.with(name, r.server[name]))
	}
	return all
}

func (r *resolver) isSink(table string) bool {
	return slices.ContainsFunc(r.statements, func(statement syntax.Statement) bool {
		insert, ok := statement.(*syntax.Insert)
		return ok && insert.Table.Matches(table)
	})
}

// preferStored gives each table its stored schema, unless the script would then differ from the reference.
func (r *resolver) preferStored(choice schemaChoice, reference *Session) schemaChoice {
	usesSameColumns := func(a, b *declaredTable) bool { return slices.Equal(a.usedSchema(), b.usedSchema()) }
	for _, name := range r.migrated {
		outdated := r.stored[name].without(r.server[name])
		if !reference.tables[name].toleratesOutdated(outdated, r.server[name]) {
			continue
		}
		next := choice.with(name, r.stored[name])
		if trial, err := r.plan(next); err == nil && maps.EqualFunc(reference.tables, trial.tables, usesSameColumns) {
			choice = next
		}
	}
	return choice
}

// plan returns a session that has planned the script with the given schemas.
func (r *resolver) plan(choice schemaChoice) (s *Session, err error) {
	defer syntax.Catch(&err)
	s = New()
	r.configure(s)
	s.schemas = choice
	s.storedJob = r.session.storedJob
	s.Version = r.session.Version
	s.Now = r.session.Now
	s.isScripted = r.session.isScripted
	s.optionFiles = r.session.optionFiles
	if files := r.session.Connectors[FileConnector]; files != nil { // it retains what it has sampled from a pipe
		s.Connectors[FileConnector] = files
	}

	p := new(model.Pipeline)
	for i, statement := range r.statements {
		switch st := statement.(type) {
		case *syntax.Insert:
			s.addInsertion(p, st)
		case *syntax.Query:
			q, _ := s.Select(st)
			exprs, _ := q.SortedColumns(p)
			q.Build(p, fmt.Sprint("query ", i), exprs, false)
		case *syntax.Copy:
			s.Explain(st)
		case *syntax.Explain:
			s.Explain(st.Statement)
		case *syntax.Describe:
			s.Select(st.Query)
		default:
			s.Execute(p, st)
		}
	}
	return s, nil
}

// report names the migrated columns, because the runner sees only an edit of the script.
func (r *resolver) report(log *slog.Logger, choice schemaChoice) {
	for _, name := range r.migrated {
		stored := r.stored[name]
		if slices.Equal(choice[name], stored) {
			log.Info("a table has changed in its database, and the job keeps its former columns", "table", name,
				"kept", stored.without(r.server[name]).String(), "ignored", r.server[name].without(stored).String())
			continue
		}
		log.Warn("a table takes new columns from its database, which counts as an edit of the script", "table", name,
			"before", stored.without(choice[name]).String(), "now", choice[name].without(stored).String())
	}
}
