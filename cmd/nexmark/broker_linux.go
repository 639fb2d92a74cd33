package main

import (
	"time"

	"golang.org/x/sys/unix"
)

// cpuOf returns the CPU time of a process. Its clock is finer than the ticks in /proc, which an idle broker needs.
func cpuOf(pid int) (time.Duration, error) {
	const scheduled = 2 // the kind of clock that clock_getcpuclockid returns
	var t unix.Timespec
	err := unix.ClockGettime(int32(^pid<<3|scheduled), &t)
	return time.Duration(t.Nano()), err
}
