// Package usercode distinguishes stack frames in user code from those in this library.
package usercode

import "strings"

const modulePath = "github.com/millrace/millrace"

// userCodePackages lists the packages of this module that count as user code, so that their construction errors point at
// their own lines.
var userCodePackages = []string{"/examples/", "/cmd/", "/testing/nexmark", "/internal/nexmark/", "/internal/testutil/faultapp"}

// InLibrary reports whether function, defined in file, belongs to this library.
func InLibrary(function, file string) bool {
	rest, ok := strings.CutPrefix(function, modulePath)
	if !ok || strings.HasSuffix(file, "_test.go") {
		return false
	}
	for _, p := range userCodePackages {
		if strings.HasPrefix(rest, p) {
			return false
		}
	}
	return rest != "" && (rest[0] == '/' || rest[0] == '.')
}
