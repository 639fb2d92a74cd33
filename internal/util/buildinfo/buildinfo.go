// Package buildinfo reports the version of Millrace that is linked into the running program.
//
// The invariant: the version comes from the Go toolchain, so a release changes no source file.
package buildinfo

import (
	"cmp"
	"runtime/debug"
)

const module = "github.com/millrace/millrace"

// Version returns the module version, such as v0.1.0, or "(devel)" if the build does not record one.
func Version() string {
	info, _ := debug.ReadBuildInfo()
	return moduleVersion(info)
}

func moduleVersion(info *debug.BuildInfo) string {
	const unknown = "(devel)"
	if info == nil {
		return unknown
	}
	for _, m := range append([]*debug.Module{&info.Main}, info.Deps...) {
		if m.Path == module {
			return cmp.Or(cmp.Or(m.Replace, m).Version, unknown)
		}
	}
	return unknown
}
