package main

import (
	"fmt"
	"path"
	"strings"
)

// This file generates the scripts that test how files are read and written.

// csvBytes is several times the least size of a split.
const csvBytes = 5 << 20

// cellKinds has the kinds of quoted cells. One in every given number of rows has the text.
var cellKinds = []struct {
	name, text string
	every      int
}{
	{"plain", "some words", 1},
	{"delimiters", "a, b; c", 2},
	{"quotes", `5" or "six"`, 2},
	{"line-breaks", "first line\nthe \"second\" line\nthird line", 1},
	{"rows-in-cells", "a\n1,b,2\n3,c,4\n5,d", 1},
	{"rare-breaks", strings.Repeat("a long line\n", 20_000), 30_000},
}

// addCSVFiles reads large files with each kind of cell, and each way to quote it.
func (g *generator) addCSVFiles() {
	dialects := []struct{ name, quote, escaped, options string }{
		{"standard", `"`, `""`, ""},
		{"lazy", `"`, `""`, ", lazy_quotes => true"},
		{"backslash", `"`, `\"`, `, escape => '\'`},
		{"apostrophe", `'`, `''`, ", quote => ''''"},
	}
	for _, kind := range cellKinds {
		for _, dialect := range dialects {
			file := kind.name + "-" + dialect.name + ".csv"
			lineEnd := g.oneOf("\n", "\r\n")
			quoted := dialect.quote + strings.ReplaceAll(kind.text, dialect.quote, dialect.escaped) + dialect.quote
			g.appendTo(file, "id,note,amount%s", lineEnd)

			var rows, letters, total int
			for size := g.about(csvBytes); len(g.files[file]) < size; {
				rows++
				text, cell := "none", "none"
				if rows%kind.every == 0 {
					text, cell = kind.text, quoted
				}
				amount := g.IntN(10_000)
				letters += len(text)
				total += amount
				g.appendTo(file, "%d,%s,%d%s", rows, cell, amount, lineEnd)
			}

			name := path.Join("csv", kind.name, dialect.name)
			function := fmt.Sprintf("read_csv('%s'%s)", file, dialect.options)
			table := fmt.Sprintf("CREATE TABLE t (id int, note text, amount int) WITH (connector = 'file', path = '%s'%s); ",
				file, strings.ReplaceAll(dialect.options, "=>", "="))
			const query = "SELECT count(*) AS a, sum(length(note)) AS b, sum(amount) AS c FROM "
			want := fmt.Sprintf("a,b,c\n%d,%d,%d\n", rows, letters, total)
			g.addSQL(name+"/inferred", query+function, want)
			g.addSQL(name+"/declared", table+query+"t", want)
		}
	}
}

// addValues infers, converts and copies columns of common values.
func (g *generator) addValues() {
	// Each format receives a day and a month.
	for _, kind := range []struct{ name, format, typ string }{
		{"integers", "%d%d", "bigint"},
		{"codes", "0%d%d", "bigint"},
		{"decimals", "%d.%02d", "numeric"},
		{"floats", "%de-%d", "double precision"},
		{"dates", "2024-%02[2]d-%02[1]d", "date"},
		{"dotted-dates", "%02d.%02d.2024", "date"},
		{"times", "2024-03-%02dT%02d:30:00Z", "timestamptz"},
	} {
		clean := kind.name + ".csv"
		g.appendTo(clean, "id,v\n")
		for id := range 100 {
			g.appendTo(clean, "%d,%s\n", id, fmt.Sprintf(kind.format, 1+g.IntN(28), 1+g.IntN(12)))
		}
		marked := kind.name + "-marked.csv"
		g.appendTo(marked, "%s100,%s\n", g.files[clean], g.oneOf("#DIV/0!", "unknown", "kg"))

		name := "values/" + kind.name
		g.addSQL(name+"/infer", fmt.Sprintf("SELECT min(v), max(v) FROM '%s'; SELECT min(v), max(v) FROM '%s'", clean, marked), "")
		g.addSQL(name+"/try-cast", fmt.Sprintf("SELECT try_cast(v AS %s) AS v FROM '%s' ORDER BY id", kind.typ, marked), "")
		for _, format := range []string{"parquet", "jsonl"} {
			g.addSQL(name+"/copy-"+format, fmt.Sprintf("COPY '%s' TO '%s/copy.%s' WITH (format = '%[3]s')", clean, scratchDir, format), "")
		}
	}
}
