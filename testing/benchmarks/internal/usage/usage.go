// Package usage reads the resource usage of the current process. It needs Linux.
package usage

import (
	"fmt"
	"os"
	"strings"
)

// CPUSeconds returns the user and system time of all threads.
func CPUSeconds() (float64, error) {
	const userField, systemField, ticksPerSecond = 13, 14, 100
	stat, err := os.ReadFile("/proc/self/stat")
	if err != nil {
		return 0, err
	}
	fields := strings.Fields(string(stat))
	var user, system float64
	_, err = fmt.Sscan(fields[userField]+" "+fields[systemField], &user, &system)
	return (user + system) / ticksPerSecond, err
}

// PeakMiB returns the peak resident memory. It does not use getrusage, whose peak includes the memory of the parent
// process.
func PeakMiB() (int64, error) {
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kibibytes int64
	_, err = fmt.Sscan(rest, &kibibytes)
	return kibibytes >> 10, err
}
