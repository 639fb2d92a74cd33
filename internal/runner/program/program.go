// Package program identifies the code that a process runs, so that a runner can tell a restart from an upgrade.
//
// Invariant: processes with the same executable and the same arguments of their own have the same identity, on any
// machine and with any of Millrace's flags.
package program

import (
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"sync"
)

type argumentsKey struct{}

// WithArguments returns a context that holds the command-line arguments other than Millrace's flags.
func WithArguments(ctx context.Context, args []string) context.Context {
	return context.WithValue(ctx, argumentsKey{}, args)
}

// Identity identifies the executable and the arguments in ctx. If ctx has none, all arguments of the process count.
func Identity(ctx context.Context) string {
	args, ok := ctx.Value(argumentsKey{}).([]string)
	if !ok && len(os.Args) > 0 {
		args = os.Args[1:]
	}
	return fmt.Sprintf("%s-%08x", executable(), crc32.ChecksumIEEE(fmt.Appendf(nil, "%q", args)))
}

// executable returns the size and checksum of the executable, or "unknown" if it cannot be read.
var executable = sync.OnceValue(func() string {
	f, err := os.Open("/proc/self/exe") // the file at the executable's path may already be the next version
	if err != nil {
		path, _ := os.Executable() // Open reports a failure
		f, err = os.Open(path)
	}
	if err != nil {
		return "unknown"
	}
	defer f.Close()

	sum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	size, err := io.Copy(sum, f)
	if err != nil {
		return "unknown"
	}
	return fmt.Sprintf("%d-%08x", size, sum.Sum32())
})
