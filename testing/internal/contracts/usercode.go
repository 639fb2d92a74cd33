package contracts

import (
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

var libraryPackage = regexp.MustCompile(`^github\.com/millrace/millrace/(internal|io|model|queries|sketches|streamsql|transforms)($|[./])`)

// isLibrary reports whether a package path, or the qualified name of a function, belongs to Millrace itself.
func isLibrary(name string) bool {
	return libraryPackage.MatchString(name) && !strings.Contains(name+".", "_test.")
}

// HasUserFunction reports whether n calls code of the user.
func HasUserFunction(n *model.Node) bool {
	return slices.ContainsFunc(plan.FunctionsOf(n), func(fn any) bool { return isUserCode(reflect.ValueOf(fn)) })
}

// isUserCode reports whether a function or an object is the user's, or wraps such an object, as Combine2 does.
func isUserCode(v reflect.Value) bool {
	v = reflect.Indirect(v)
	switch {
	case !v.IsValid():
		return false
	case v.Kind() == reflect.Func:
		return !v.IsNil() && !isLibrary(runtime.FuncForPC(v.Pointer()).Name())
	case !isLibrary(v.Type().PkgPath()):
		return true
	case v.Kind() != reflect.Struct:
		return false
	}
	for i := range v.NumField() {
		field := v.Field(i)
		if field.Kind() == reflect.Interface && isUserCode(field.Elem()) || field.Kind() == reflect.Struct && v.Type().Field(i).Anonymous && isUserCode(field) {
			return true
		}
	}
	return false
}
