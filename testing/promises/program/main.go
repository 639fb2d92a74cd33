// Program contains a pipeline for each kind of state. It reads the directory "in" and writes the directory "out",
// both in the working directory.
//
//	program -case NAME [-half N] [-broker ADDRESS] [flags of millrace.Main]
//
// It represents a user's program. Invariant: a pipeline that has a sample never changes, and it uses only the API of
// commit 15d1c06.
package main

import (
	"flag"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

var cases = map[string]func(*model.Pipeline){
	"windows": windows, "sessions": sessionWindows, "triggers": triggered, "retractions": retractions,
	"keyed": keyed, "joins": joins, "tables": tables, "sides": sides, "services": services, "sequences": sequences,
	"paged": paged, "large": large, "midway": midway, "lists": lists, "sources": sources, "sinks": sinks, "kafka": kafka, "draining": draining, "sql": database,
}

var (
	half   int64        // number of elements read at full speed; 0 is all
	taken  atomic.Int64 // number of elements read by this process
	halved atomic.Bool
)

func main() {
	name := flag.String("case", "", "which pipeline")
	flag.Int64Var(&half, "half", 0, "read slowly from this element on")
	millrace.Program{
		Build: func(p *model.Pipeline) error {
			build, ok := cases[*name]
			if !ok {
				return fmt.Errorf("no case %q", *name)
			}
			build(p)
			return nil
		},
		// A job that starts from scratch may produce the right output too. This count exposes it.
		Then: func(runners.Report) error {
			_, err := fmt.Println(taken.Load())
			return err
		},
	}.Main()
}

// reached counts element n. After half of the input it slows down, leaving time to stop the program.
func reached(n int64) {
	taken.Add(1)
	if half == 0 || n < half {
		return
	}
	if n >= half+40 {
		tellHalf()
	}
	time.Sleep(20 * time.Millisecond)
}

// tellHalf creates the file "half", which the recorder waits for.
var tellHalf = sync.OnceFunc(func() {
	halved.Store(true)
	if err := os.WriteFile("half", nil, 0o666); err != nil {
		panic(err)
	}
})

// dieAfterHalf is called during a commit, so that the process leaves a durable checkpoint with uncommitted output.
func dieAfterHalf() {
	if halved.Load() {
		os.Exit(9)
	}
}
