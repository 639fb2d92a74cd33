package main

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// This file generates queries on a table of facts, and on dimensions whose composite keys overlap. The columns a, b and c
// are like a day, a store and an item.

// dimensions has the names of the dimensions. Each letter is a column of the key.
var dimensions = []string{"ab", "ac", "b", "c"}

// queries has the queries other than inner joins. Each $ is replaced by a random key, and each ? by a random condition.
var queries = []struct{ name, text string }{
	{"groups", "SELECT $, count(*), sum(v), max(id) FROM facts WHERE ? GROUP BY $ ORDER BY $"},
	{"distinct", "SELECT $, count(DISTINCT v) FROM facts WHERE ? GROUP BY $ ORDER BY $"},
	{"sort", "SELECT * FROM facts WHERE ? ORDER BY $, id"},
	{"top", "SELECT id FROM (SELECT id, row_number() OVER (PARTITION BY $ ORDER BY v, id) AS n FROM facts) t WHERE n <= 2 ORDER BY id"},
	{"lag", "SELECT sum(abs(d)) FROM (SELECT v - lag(v) OVER (PARTITION BY $ ORDER BY id) AS d FROM facts WHERE ?) t"},
	{"left-join", "SELECT count(*), sum(ab_v) FROM facts f LEFT JOIN ab ON f.a = ab.a AND f.b = ab.b AND ab_v < v WHERE ?"},
	{"full-join", "SELECT count(*), sum(v), sum(ac_v) FROM (SELECT * FROM facts WHERE ?) f FULL JOIN ac USING (a, c)"},
	{"in", "SELECT count(*) FROM facts WHERE ($) IN (SELECT $ FROM facts WHERE id % 50 = 0)"},
	{"not-in", "SELECT count(*) FROM facts WHERE c NOT IN (SELECT c FROM c WHERE c_v < 500) AND ?"},
	{"exists", "SELECT count(*) FROM facts f WHERE EXISTS (SELECT 1 FROM facts g WHERE g.a % 2 = f.a % 2 AND g.id <> f.id)"},
	{"not-exists", "SELECT count(*) FROM facts f WHERE id % 10 = 0 AND NOT EXISTS (SELECT 1 FROM facts g WHERE g.a = f.a AND g.b <> f.b)"},
	{"union", "SELECT $ FROM facts WHERE ? UNION SELECT $ FROM facts WHERE id < 1000 ORDER BY $"},
	{"union-of-totals", "SELECT 'some' AS label, count(*) FROM facts WHERE ? UNION ALL SELECT 'all', count(*) FROM facts"},
}

// addQueries adds the queries on tables of one shape: "sorted" or "skewed".
func (g *generator) addQueries(shape string) {
	views := g.addStar(shape)
	add := func(name, query string) {
		condition := fmt.Sprintf(g.oneOf("v < %d", "v <> %d", "(v > %d OR id %% 3 = 0)"), 100+g.IntN(800))
		query = strings.NewReplacer("$", g.oneOf("a", "c", "a, b", "b, c"), "?", condition).Replace(query)
		g.addSQL(path.Join("query", shape, name), views+query, "", "-state-memory="+g.oneOf("8MiB", "1GiB"))
	}
	for _, q := range queries {
		add(q.name, q.text)
	}

	for i, first := range dimensions {
		for _, second := range dimensions[i+1:] {
			add("join-"+first+"-"+second, g.joinWith(first, second))
		}
	}
	add("join-all", g.joinWith(dimensions...)+" WHERE ?")
}

// joinWith joins the facts with dimensions in a random order.
func (g *generator) joinWith(tables ...string) string {
	query := fmt.Sprintf("SELECT count(*), sum(v * %s_v) FROM facts", strings.Join(tables, "_v + "))
	for _, i := range g.Perm(len(tables)) {
		query += fmt.Sprintf(" JOIN %s USING (%s)", tables[i], keyColumns(tables[i]))
	}
	return query
}

func keyColumns(dimension string) string { return strings.Join(strings.Split(dimension, ""), ",") }

// addStar writes the tables, and returns the statements that name them.
func (g *generator) addStar(shape string) (views string) {
	fileOf := func(table string) string { return shape + "-" + table + ".csv" }
	sizes := map[rune]int{'a': g.about(30), 'b': g.about(250), 'c': g.about(1000)}
	draw := func(column rune) int {
		if shape == "skewed" && g.IntN(3) == 0 {
			return 0
		}
		return g.IntN(sizes[column])
	}

	rows := g.about(120_000)
	g.appendTo(fileOf("facts"), "id,a,b,c,v\n")
	for id := range rows {
		a := draw('a')
		if shape == "sorted" {
			a = id * sizes['a'] / rows
		}
		g.appendTo(fileOf("facts"), "%d,%d,%d,%d,%d\n", id, a, draw('b'), draw('c'), g.IntN(1000))
	}

	for _, table := range dimensions {
		g.appendTo(fileOf(table), "%s,%s_v\n", keyColumns(table), table)
		for _, key := range allKeys(table, sizes) {
			if g.IntN(50) > 0 { // some facts have no match
				g.appendTo(fileOf(table), "%s%d\n", key, g.IntN(1000))
			}
		}
	}

	for _, table := range slices.Concat(dimensions, []string{"facts"}) {
		views += fmt.Sprintf("CREATE VIEW %s AS SELECT * FROM '%s'; ", table, fileOf(table))
	}
	return views
}

// allKeys returns each combination of values of some columns, with a comma after each value.
func allKeys(columns string, sizes map[rune]int) []string {
	keys := []string{""}
	for _, column := range columns {
		var longer []string
		for _, key := range keys {
			for v := range sizes[column] {
				longer = append(longer, fmt.Sprint(key, v, ","))
			}
		}
		keys = longer
	}
	return keys
}
