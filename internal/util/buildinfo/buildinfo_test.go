package buildinfo

import (
	"runtime/debug"
	"testing"
)

func TestTheVersionIsThatOfMillraceAndNotOfTheProgram(t *testing.T) {
	program := debug.Module{Path: "example.com/app", Version: "v9.0.0"}
	for want, info := range map[string]*debug.BuildInfo{
		"v0.1.0":  {Main: program, Deps: []*debug.Module{{Path: module, Version: "v0.1.0"}}},
		"v0.2.0":  {Main: debug.Module{Path: module, Version: "v0.2.0"}},
		"(devel)": {Main: program, Deps: []*debug.Module{{Path: module, Version: "v0.1.0", Replace: &debug.Module{Path: "../millrace"}}}},
	} {
		if got := moduleVersion(info); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
