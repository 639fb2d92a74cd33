// Command program runs one case of the command previous, which compiles it with each of the two versions:
//
//	program sql [FLAGS] SCRIPT
//	program panes|table|mirror [FLAGS]
//
// Invariant: it uses only the public API of the release eaefd6e8, and its output depends only on its arguments and
// its database. All pipelines share few element types, so that it compiles quickly.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"sync"

	"github.com/millrace/millrace/io/tables/dbtable"
	"github.com/millrace/millrace/io/tables/filetable"
	"github.com/millrace/millrace/io/tables/pgtable"
	"github.com/millrace/millrace/local"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql/sqlcommand"
)

type (
	key  struct{ High, Low int64 }
	row  = model.KV[key, int64]
	rows = model.PCollection[row]
)

func keyOf(n int64) key { return key{n / 10, n % 10} }

// A spec describes a pipeline and its input.
type spec struct {
	operator, windows, trigger string
	seed                       uint64
	rows, groups               int64
	isSkewed                   bool
}

// group draws one of the groups. If they are skewed, the first has half of the rows.
func (s *spec) group(random *rand.Rand) int64 {
	if s.isSkewed && random.IntN(2) == 0 {
		return 0
	}
	return random.Int64N(s.groups)
}

// An answer is a multiset of lines, to which all tasks add.
type answer struct {
	mu     sync.Mutex
	counts map[string]int
}

func (a *answer) add(count int, fields ...any) {
	line := fmt.Sprintln(fields...)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.counts[line] += count
	if a.counts[line] == 0 {
		delete(a.counts, line)
	}
}

func (a *answer) text() (text []byte) {
	for _, line := range slices.Sorted(maps.Keys(a.counts)) {
		text = fmt.Appendf(text, "%d x %s", a.counts[line], line)
	}
	return text
}

func main() {
	kind, args := os.Args[1], os.Args[2:]
	if kind == "sql" {
		os.Exit(sqlcommand.Run(args, os.Stdout, os.Stderr, filetable.Connector(), dbtable.Connector(), pgtable.Connector()))
	}
	if kind == "mirror" {
		os.Exit(runMirror(args))
	}

	var s spec
	var options local.Options
	flags := flag.NewFlagSet(kind, flag.ExitOnError)
	flags.StringVar(&s.operator, "operator", "", "the aggregation or join")
	flags.StringVar(&s.windows, "windows", "", "the kind of windows")
	flags.StringVar(&s.trigger, "trigger", "", "the kind of trigger")
	flags.Uint64Var(&s.seed, "seed", 0, "the seed of the input")
	flags.Int64Var(&s.rows, "rows", 0, "the number of rows")
	flags.Int64Var(&s.groups, "groups", 1, "the number of groups")
	flags.BoolVar(&s.isSkewed, "skewed", false, "put half of the rows in one group")
	options.AddFlags(flags)
	flags.Parse(args)

	p := new(model.Pipeline)
	result := &answer{counts: map[string]int{}}
	if kind == "panes" {
		s.buildPanes(p, result)
	} else {
		s.buildTable(p, result)
	}
	if _, err := local.Run(context.Background(), p, options); err != nil {
		log.Fatal(err)
	}
	os.Stdout.Write(result.text())
}
