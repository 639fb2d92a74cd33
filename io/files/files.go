// Package files has the options that all sources of files share. It reads nothing itself.
// docs/files.md says how files are found, followed and told apart.
package files

import "time"

// Follow makes a source go on reading: files that come, and lines that are added to files. The
// source then has no end. Options of sources take a *Follow; nil reads the files once, and
// &Follow{} suits logs that are written line by line.
type Follow struct {
	// Every is the time between two looks at the files. 0 means a second. With many files, looks
	// are at least a second apart for each 10,000 of them.
	Every time.Duration
	// Settle is how long a file must stay unchanged to count as complete. Until then, the source
	// waits for the rest of a line, a record or compressed data. 0 means a minute.
	Settle time.Duration
	// Delay is how long after its event time a line may reach its file and still be on time. The
	// watermark stays Delay and OutOfOrderness behind the clock. If nothing has come for Delay, it
	// follows the clock, so that the last window fires. For a file that comes each hour, Delay must
	// be more than an hour. 0 means a minute.
	Delay time.Duration
	// IgnoreClock leaves the watermark to the event times. It is for files whose times have nothing
	// to do with the clock. The last window then stays open until later lines come.
	IgnoreClock bool
	// Forget is how long a file is remembered after it was last written to. It bounds the state if
	// files are never removed. A file that is older when it comes is not read, except at the first
	// start. A forgotten file that is written to is read again from its beginning. 0 means that
	// files are remembered for as long as they exist.
	Forget time.Duration
}
