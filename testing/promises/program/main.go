// Program has a pipeline for each kind of state. It reads the folder in and writes the folder out, both in the
// folder where it is started.
//
//	program -case NAME [-half N] [-broker ADDRESS] [flags of millrace.Main]
//
// It stands for the program of a user. Its invariant: a pipeline that has a sample is never changed, and it
// uses only what 15d1c06 offered.
package main

import (
	"flag"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace"
)

var cases = map[string]func(*millrace.Pipeline){
	"windows": windows, "sessions": sessionWindows, "triggers": triggered, "retractions": retractions,
	"keyed": keyed, "joins": joins, "tables": tables, "sides": sides, "services": services, "sequences": sequences,
	"paged": paged, "large": large, "midway": midway, "lists": lists, "sources": sources, "sinks": sinks, "kafka": kafka, "draining": draining, "sql": database,
}

var (
	half   int64        // how many elements are read fast; 0 is all
	taken  atomic.Int64 // how many elements this process has read
	halved atomic.Bool
)

func main() {
	name := flag.String("case", "", "which pipeline")
	flag.Int64Var(&half, "half", 0, "read slowly from this element on")
	millrace.Program{
		Build: func(p *millrace.Pipeline) error {
			build, ok := cases[*name]
			if !ok {
				return fmt.Errorf("no case %q", *name)
			}
			build(p)
			return nil
		},
		// A run that begins afresh may have the right output, too. This number tells them apart.
		Then: func(millrace.Report) error {
			_, err := fmt.Println(taken.Load())
			return err
		},
	}.Main()
}

// reached counts element n. From half of the input on it is slow, so that there is time to stop the program.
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

// tellHalf makes the file half, for which the recording waits.
var tellHalf = sync.OnceFunc(func() {
	halved.Store(true)
	if err := os.WriteFile("half", nil, 0o666); err != nil {
		panic(err)
	}
})

// dieAfterHalf is called in a commit. So the process leaves a durable checkpoint whose output is not committed.
func dieAfterHalf() {
	if halved.Load() {
		os.Exit(9)
	}
}
