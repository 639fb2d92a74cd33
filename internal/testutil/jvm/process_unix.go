//go:build unix

package jvm

import (
	"os/exec"
	"syscall"
)

// detach makes cmd outlive this process and its terminal.
func detach(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} }

func signal(pid int, s syscall.Signal) error { return syscall.Kill(pid, s) }

// reap waits for a child process that has exited, so that its CPU time is included in RUSAGE_CHILDREN.
func reap(pid int) { _, _ = syscall.Wait4(pid, nil, 0, nil) }
