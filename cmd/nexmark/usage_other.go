//go:build !unix

package main

import (
	"errors"
	"fmt"
	"runtime"
)

func processUsage() (resourceUsage, error) {
	return resourceUsage{}, fmt.Errorf("%s: %w", runtime.GOOS, errors.ErrUnsupported)
}

func childProcessUsage() (resourceUsage, error) { return processUsage() }
