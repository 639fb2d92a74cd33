// Package waiting shortens suites whose tests mostly wait for a server or a child process. It is only for tests.
package waiting

import (
	"flag"
	"runtime"
	"strconv"
)

// Overlap lets at least n parallel tests run at once. The default of go test is one for each core, which leaves a small
// machine idle. Call Overlap in TestMain before the flags are parsed, so that -parallel takes precedence.
func Overlap(n int) {
	n = max(n, runtime.GOMAXPROCS(0))
	_ = flag.Lookup("test.parallel").Value.Set(strconv.Itoa(n)) // the flag accepts any integer
}
