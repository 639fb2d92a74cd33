// Package typename formats type names for errors and plans. The stored schemas of package coder also contain these
// names, so a change here must not alter those schemas.
package typename

import (
	"reflect"
	"regexp"
	"strconv"
	"strings"
)

// Of returns the name of t as a user would write it: model.KV[string, main.Order]. It has only
// the last element of import paths, and "struct{…}" for a struct type without a name.
//
// The packages below internal/transforms implement package transforms, and their types have its name. Such a type can
// therefore move between them without a change to stored names. The same holds for internal/engine and the packages below it.
func Of(t reflect.Type) string {
	if t.Name() != "" && strings.HasPrefix(t.PkgPath(), transformsInternals) {
		return "transforms." + normalizeName(t.Name())
	}
	if t.Name() != "" && strings.HasPrefix(t.PkgPath(), engineParts) {
		return "engine." + normalizeName(t.Name())
	}
	if t.Name() != "" {
		return normalizeName(t.String())
	}
	switch t.Kind() {
	case reflect.Pointer:
		return "*" + Of(t.Elem())
	case reflect.Slice:
		if t.Elem() == reflect.TypeFor[byte]() {
			return "[]byte"
		}
		return "[]" + Of(t.Elem())
	case reflect.Array:
		return "[" + strconv.Itoa(t.Len()) + "]" + Of(t.Elem())
	case reflect.Map:
		return "map[" + Of(t.Key()) + "]" + Of(t.Elem())
	case reflect.Struct:
		if t.NumField() > 0 {
			return "struct{…}"
		}
	}
	return normalizeName(t.String())
}

// normalizeName normalizes a name from reflect: it shortens import paths in type arguments, removes the numeric
// suffixes of local types, and spaces the name like gofmt.
func normalizeName(s string) string {
	s = transformsQualifier.ReplaceAllString(s, "transforms.")
	s = engineQualifier.ReplaceAllString(s, "engine.")
	return gofmtSpacing.Replace(localTypeSuffixPattern.ReplaceAllString(importPathPrefix.ReplaceAllString(s, ""), ""))
}

const (
	transformsInternals = "github.com/millrace/millrace/internal/transforms/"
	engineParts         = "github.com/millrace/millrace/internal/engine/"
)

var (
	transformsQualifier    = regexp.MustCompile(regexp.QuoteMeta(transformsInternals) + `[\w/]+\.`)
	engineQualifier        = regexp.MustCompile(regexp.QuoteMeta(engineParts) + `[\w/]+\.`)
	importPathPrefix       = regexp.MustCompile(`[^][,*() {};]*/`)
	localTypeSuffixPattern = regexp.MustCompile(`·\d+`)
	gofmtSpacing           = strings.NewReplacer(", ", ", ", ",", ", ", "struct {}", "struct{}", "interface {}", "any", "struct { ", "struct{ ")
)
