//go:build unix

package main

import (
	"bufio"
	"fmt"
	"os"
	"runtime"
	"strings"
	"syscall"
	"time"
)

func processUsage() (resourceUsage, error) {
	var ru syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &ru); err != nil {
		return resourceUsage{}, err
	}
	u := convertRusage(ru)
	if runtime.GOOS != "linux" && runtime.GOOS != "android" {
		return u, nil
	}
	// On Linux, ru.Maxrss includes the parent's memory from before the exec.
	var err error
	u.maxRSS, err = peakMemory("/proc/self/status")
	return u, err
}

// childProcessUsage returns the resource usage of this process's terminated children.
func childProcessUsage() (resourceUsage, error) {
	var ru syscall.Rusage
	err := syscall.Getrusage(syscall.RUSAGE_CHILDREN, &ru)
	return convertRusage(ru), err
}

func convertRusage(ru syscall.Rusage) resourceUsage {
	u := resourceUsage{cpu: time.Duration(ru.Utime.Nano() + ru.Stime.Nano()), maxRSS: int64(ru.Maxrss) << 10}
	if runtime.GOOS == "darwin" || runtime.GOOS == "ios" { // reported in bytes, not KiB
		u.maxRSS = int64(ru.Maxrss)
	}
	return u
}

// peakMemory returns the peak resident memory in bytes, from a Linux /proc status file.
func peakMemory(file string) (int64, error) {
	f, err := os.Open(file)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		value, ok := strings.CutPrefix(lines.Text(), "VmHWM:")
		if !ok {
			continue
		}
		var kib int64
		if _, err := fmt.Sscanf(value, "%d kB", &kib); err != nil {
			return 0, fmt.Errorf("%s: VmHWM:%s: %w", file, value, err)
		}
		return kib << 10, nil
	}
	if err := lines.Err(); err != nil {
		return 0, err
	}
	return 0, fmt.Errorf("%s has no VmHWM", file)
}
