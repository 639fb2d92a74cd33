// Command previous compares the checkout with the last release. It builds ./program with both, runs the same generated Go
// pipelines and SQL scripts, and fails on a different answer, a new refusal, or CPU time that has more than doubled. If
// MILLRACE_POSTGRES names a server, the checkout also resumes edited jobs that the release has stored. Run the command
// in the root of the repository:
//
//	go run ./testing/suites/previous [-old REVISION] [-new REVISION] [-seed N] [-run REGEXP]
//
// Invariant: the cases depend only on the seed, and a difference is accepted only if corrections.go gives its reason.
package main

import (
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"regexp"
)

var (
	oldRevision = flag.String("old", lastRelease, "the git `revision` to compare with")
	newRevision = flag.String("new", "", "the git `revision` to test, instead of the checkout")
	seed        = flag.Uint64("seed", 1, "the seed of the cases")
	only        = flag.String("run", "", "run only the cases whose names match this `regexp`")
	verbose     = flag.Bool("v", false, "print every case")
)

func main() {
	flag.Parse()
	log.SetFlags(0)
	dir, err := os.MkdirTemp("", "millrace-previous-")
	if err != nil {
		log.Fatal(err)
	}
	if err := compareVersions(dir); err != nil {
		log.Fatalf("%v\nThe programs and their inputs remain in %s.", err, dir)
	}
	os.RemoveAll(dir)
}

func compareVersions(dir string) error {
	selected, err := regexp.Compile(*only)
	if err != nil {
		return err
	}
	c := comparison{oldProgram: filepath.Join(dir, "old"), newProgram: filepath.Join(dir, "new")}
	if *oldRevision == lastRelease {
		c.corrections = corrections
	}
	if err := build(*oldRevision, c.oldProgram); err != nil {
		return err
	}
	if err := build(*newRevision, c.newProgram); err != nil {
		return err
	}
	g := generate(*seed)
	for name, content := range g.files {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o666); err != nil {
			return err
		}
	}

	var cases, failures int
	var oldSeconds, newSeconds float64
	for _, t := range g.cases {
		if !selected.MatchString(t.name) {
			continue
		}
		var before, after outcome
		var verdict verdict
		var detail string
		switch {
		case t.edit == nil:
			before, after = c.measure(t)
			verdict, detail = c.judge(t, before, after)
		case os.Getenv(postgresVariable) == "":
			fmt.Printf("%-16s %s; enable with: eval $(go run ./testing/services/postgres up)\n", "skipped", t.name)
			continue
		default:
			verdict, detail = c.judgeEdit(t.edit)
		}
		cases++
		oldSeconds += before.seconds
		newSeconds += after.seconds
		if verdict != same || *verbose {
			fmt.Printf("%-16s %s (%.2f s, now %.2f s) %s\n", verdict, t.name, before.seconds, after.seconds, detail)
		}
		if verdict.isFailure() {
			failures++
			fmt.Printf("\targuments: %q\n", t.args)
		}
	}

	fmt.Printf("seed %d: %d cases took %.0f CPU-seconds, and now take %.0f\n", *seed, cases, oldSeconds, newSeconds)
	if cases == 0 {
		return fmt.Errorf("no case matches %q; -v without -run prints their names", *only)
	}
	if failures > 0 {
		return fmt.Errorf("%d cases failed; fix them, or list an intended correction in corrections.go", failures)
	}
	return nil
}
