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
	"regexp"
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

	info, err := f.Stat()
	if err != nil {
		return "unknown"
	}
	sum, err := checksum(f, info.Size())
	if err != nil {
		return "unknown"
	}
	return fmt.Sprintf("%d-%08x", info.Size(), sum)
})

// buildID matches the ID that the go command puts near the start of an executable. Its last part is a hash of the file.
var buildID = regexp.MustCompile(`([\w-]{20}/){3}[\w-]{20}`)

// endBytes is how much of each end is read of an executable with a build ID. The far end has any appended data.
const endBytes = 8 << 10

// checksum reads all of an executable only if it has no build ID, because that would double the time of a start.
func checksum(file io.ReaderAt, size int64) (uint32, error) {
	head := make([]byte, min(size, endBytes))
	if _, err := file.ReadAt(head, 0); err != nil {
		return 0, err
	}
	next := int64(len(head))
	if buildID.Match(head) {
		next = max(next, size-endBytes)
	}

	sum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	sum.Write(head)
	_, err := io.Copy(sum, io.NewSectionReader(file, next, size-next))
	return sum.Sum32(), err
}
