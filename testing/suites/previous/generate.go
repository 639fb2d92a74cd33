package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// A testCase is a command line of the program.
type testCase struct {
	name string
	args []string
	// want is the right answer, if the generator knows it. The new version must give it, whatever the old one does.
	want string
	// edit is set if the case resumes a job that the old version has stored.
	edit *jobEdit
}

// A generator creates cases and their input files. Every seed covers all kinds of cases, and varies their data and options.
type generator struct {
	*rand.Rand
	cases []testCase
	files map[string][]byte
}

func generate(seed uint64) *generator {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), files: map[string][]byte{}}
	g.addPanes()
	g.addTables()
	g.addCSVFiles()
	g.addValues()
	g.addQueries("sorted")
	g.addQueries("skewed")
	g.addEdits()
	return g
}

func (g *generator) oneOf(choices ...string) string { return choices[g.IntN(len(choices))] }

// about returns a number within 10 % of n.
func (g *generator) about(n int) int { return n - n/10 + g.IntN(n/5+1) }

func (g *generator) appendTo(file, format string, args ...any) {
	g.files[file] = fmt.Appendf(g.files[file], format, args...)
}

func (g *generator) addSQL(name, script, want string, flags ...string) {
	g.cases = append(g.cases, testCase{name: name, args: slices.Concat([]string{"sql", "-format=csv"}, flags, []string{script}), want: want})
}
