package scriptedjob

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/model/source"
)

// JSON has no schema, so production cannot tell a misspelled key from an ignored key beside an optional field. A test has all
// of its input, and can: a key is misspelled if no field takes it, and it could belong to a field that is never set.

// An object is a JSON object of a raw record.
type object = map[string]json.RawMessage

// CheckKeys returns an error for each key that is evidently misspelled in the raw records of the steps.
func (c *KeyChecker) CheckKeys(j *Job, steps []Step) error {
	var errs []error
	checked := map[string]bool{} // SQL may read one table in several transforms
	for _, in := range j.process.inputs {
		name := in.declaration.Name
		if !in.isReplaced() || in.declaration.Type != nil || checked[name] {
			continue
		}
		checked[name] = true

		var objects []object
		for _, s := range steps {
			if s.Kind == Append && s.Source == name {
				objects = append(objects, in.objectsOf(s.Record)...)
			}
		}
		for _, mistake := range c.mistakesOf(in, objects) {
			errs = append(errs, fmt.Errorf("%v: the source %q: %s", in.node.Site, name, mistake))
		}
	}
	return errors.Join(errs...)
}

func (c *KeyChecker) mistakesOf(in *input, objects []object) []string {
	switch {
	case in.columns == nil:
		return c.mistakesInStructs(in, objects)
	case in.description.Fields == nil:
		return nil
	}
	return findMisspelled(in.description.Fields(), objects, "the column")
}

// objectsOf returns the objects of a record that is JSON.
func (in *input) objectsOf(r *scripted.Record) (objects []object) {
	if _, isFile := source.As[scripted.FileSource](in.original); !isFile {
		return objectsIn(r.Value)
	}
	for line := range bytes.Lines(r.Value) {
		objects = append(objects, objectsIn(line)...)
	}
	return objects
}

// objectsIn returns a JSON object, or those of an array.
func objectsIn(text []byte) []object {
	var one object
	if json.Unmarshal(text, &one) == nil {
		return []object{one}
	}
	var many []object
	_ = json.Unmarshal(text, &many) // other input has no keys
	return many
}

// findMisspelled describes each field that lacks a value although the objects seem to have it. The noun introduces a field.
func findMisspelled(fields []scripted.Field, objects []object, noun string) (mistakes []string) {
	isPresent := make([]bool, len(fields))
	unused := map[string][]json.RawMessage{}
	for _, o := range objects {
		for key, value := range o {
			if i := slices.IndexFunc(fields, func(f scripted.Field) bool { return f.Takes(key) }); i >= 0 {
				isPresent[i] = true
			} else if !isEmpty(value) {
				unused[key] = append(unused[key], value)
			}
		}
	}

	keys := slices.Sorted(maps.Keys(unused))
	for i, f := range fields {
		if isPresent[i] || f.IsExempt {
			continue
		}
		k := slices.IndexFunc(keys, func(key string) bool { return isSimilar(key, f.Name) })
		if k < 0 && !f.IsOptional {
			k = slices.IndexFunc(keys, func(key string) bool { return slices.ContainsFunc(unused[key], f.Fits) })
		}
		if k >= 0 {
			mistakes = append(mistakes, fmt.Sprintf("%s %s is never set, and the records have the key %q, which nothing takes; "+
				"correct one of the names; if they are unrelated, add the key %[2]q to a record of the test, as null if it has no value", noun, f.Name, keys[k]))
		}
	}
	return mistakes
}

// isEmpty reports whether a value would not show that a field has taken it.
func isEmpty(value json.RawMessage) bool {
	return slices.Contains([]string{"null", "0", "false", `""`, "[]", "{}"}, string(value))
}

// isSimilar reports whether two names differ only in case, in separators and by one typing error.
func isSimilar(a, b string) bool {
	const minLength = 4
	withoutSeparators := strings.NewReplacer("_", "", "-", "")
	a = withoutSeparators.Replace(strings.ToLower(a))
	b = withoutSeparators.Replace(strings.ToLower(b))
	if len(a) > len(b) {
		a, b = b, a
	}
	if a == b || len(a) < minLength {
		return a == b
	}

	for a != "" && a[0] == b[0] {
		a = a[1:]
		b = b[1:]
	}
	switch {
	case strings.ContainsAny(b[:1], "0123456789"): // as in line1 and line2
		return false
	case len(a) < len(b):
		return a == b[1:]
	case len(a) == 1: // as in user_id and user_ip
		return false
	}
	isExchanged := a[0] == b[1] && a[1] == b[0] && a[2:] == b[2:]
	return isExchanged || a[1:] == b[1:]
}
