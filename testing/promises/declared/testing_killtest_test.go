package declared

// What 15d1c06 offered in package testing/killtest.

import (
	"github.com/millrace/millrace/testing/killtest"
	"testing"
)

var _ func(m *testing.M, programs ...killtest.Program) int = killtest.Main
var _ killtest.Program
var _ func(_ killtest.Program, t *testing.T, kills int) = killtest.Program.Test
var _ = func(x killtest.Program) killtest.Program {
	var f0 string = x.Name
	var f1 func(folder string) error = x.Prepare
	var f2 func(folder string) error = x.Run
	var f3 []string = x.Outputs
	return killtest.Program{Name: f0, Prepare: f1, Run: f2, Outputs: f3}
}
