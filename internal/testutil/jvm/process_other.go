//go:build !unix

package jvm

import (
	"errors"
	"os/exec"
	"syscall"
)

// Services need Unix signals, so they cannot start on this platform.

var errNotUnix = errors.New("test services need a Unix system")

func detach(cmd *exec.Cmd)             { cmd.Err = errNotUnix }
func signal(int, syscall.Signal) error { return errNotUnix }
func reap(int)                         {}
