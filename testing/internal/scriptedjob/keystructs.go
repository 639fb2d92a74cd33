package scriptedjob

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/util/typename"
	"github.com/millrace/millrace/model"
)

// A KeyChecker finds misspelled JSON keys. It is the [engine.Interceptor] that records the fields which the elements of a job
// have set, so it applies to any decoder, and exempts a field that the program fills later. The zero value is ready to use.
type KeyChecker struct {
	// setFields has an entry for each struct type that was seen, with the Go names of its fields that were not always zero.
	setFields map[reflect.Type]map[string]bool
}

// maxDepth limits the search in nested values and types, which may be cyclic.
const maxDepth = 8

// WrapInput implements [engine.Interceptor].
func (*KeyChecker) WrapInput(_ *engine.Op, _ int, emit any) any { return emit }

// WatchOutput implements [engine.Interceptor].
func (c *KeyChecker) WatchOutput(op *engine.Op, port int) func(*model.Meta, any) {
	if userStructsIn(op.Node.Outputs[port].Type, 0) == nil {
		return nil
	}
	return func(_ *model.Meta, v any) { c.observe(reflect.ValueOf(v), 0) }
}

func (c *KeyChecker) observe(v reflect.Value, depth int) {
	if depth > maxDepth {
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		c.observe(v.Elem(), depth+1)
	case reflect.Struct:
		c.observeStruct(v, depth)
	case reflect.Slice, reflect.Array:
		if userStructsIn(v.Type(), 0) == nil {
			return
		}
		for i := range v.Len() {
			c.observe(v.Index(i), depth+1)
		}
	}
}

func (c *KeyChecker) observeStruct(v reflect.Value, depth int) {
	if c.setFields == nil {
		c.setFields = map[reflect.Type]map[string]bool{}
	}
	if c.setFields[v.Type()] == nil {
		c.setFields[v.Type()] = map[string]bool{}
	}
	for _, f := range reflect.VisibleFields(v.Type()) {
		field, err := v.FieldByIndexErr(f.Index)

		// The row of invalid input is incomplete. A valid row appears again in the next collection.
		if err != nil || !f.IsExported() || f.Tag == scripted.RowTag {
			continue
		}
		if !field.IsZero() {
			c.setFields[v.Type()][f.Name] = true
		}
		c.observe(field, depth+1)
	}
}

// userStructsIn returns t if it is a struct of the program, and otherwise those that t wraps, as a pointer or a model.KV does.
func userStructsIn(t reflect.Type, depth int) (found []reflect.Type) {
	switch kind := t.Kind(); {
	case depth > maxDepth:
	case kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Array:
		return userStructsIn(t.Elem(), depth+1)
	case kind != reflect.Struct || reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()):
	case !isOfLibrary(t):
		return []reflect.Type{t}
	default:
		for f := range t.Fields() {
			if f.IsExported() {
				found = append(found, userStructsIn(f.Type, depth+1)...)
			}
		}
	}
	return found
}

func isOfLibrary(t reflect.Type) bool {
	path, isOurs := strings.CutPrefix(t.PkgPath(), "github.com/millrace/millrace/")
	directory, _, _ := strings.Cut(path, "/")
	isKafkaHeader := strings.HasSuffix(path, "/kgo")
	return isKafkaHeader || isOurs && slices.Contains([]string{"internal", "io", "model", "transforms"}, directory)
}

// mistakesInStructs checks the first structs of the program that derive from a source.
func (c *KeyChecker) mistakesInStructs(in *input, objects []object) (mistakes []string) {
	queue := slices.Clone(in.node.Outputs)
	for i := 0; i < len(queue); i++ {
		structs := userStructsIn(queue[i].Type, 0)
		for _, t := range structs {
			mistakes = append(mistakes, c.mistakesInStruct(t, objects, queue[i].Producer == in.node)...)
		}
		for _, consumer := range queue[i].Consumers {
			if structs == nil && consumer.Node.Class == model.Fused {
				queue = append(queue, consumer.Node.Outputs...)
			}
		}
	}
	slices.Sort(mistakes)
	return slices.Compact(mistakes)
}

// mistakesInStruct checks a struct and those in its fields. Unless isDecoded is set, the program may have computed it.
func (c *KeyChecker) mistakesInStruct(t reflect.Type, objects []object, isDecoded bool) (mistakes []string) {
	isSet := c.setFields[t]
	if isSet == nil || objects == nil {
		return nil
	}

	var fields []scripted.Field
	hasComputedField := false
	for _, f := range reflect.VisibleFields(t) {
		field, isJSON := jsonFieldOf(f)
		if !isJSON {
			continue
		}
		field.IsExempt = isSet[f.Name]
		fields = append(fields, field)

		values := valuesOf(field, objects)
		hasComputedField = hasComputedField || isSet[f.Name] && values == nil
		var nested []object
		for _, value := range values {
			nested = append(nested, objectsIn(value)...)
		}
		for _, inner := range userStructsIn(f.Type, 0) {
			mistakes = append(mistakes, c.mistakesInStruct(inner, nested, isDecoded)...)
		}
	}

	// The keys may belong to another struct, from which the program has computed this one.
	if hasComputedField && !isDecoded {
		for i := range fields {
			fields[i].IsOptional = true
		}
	}
	return append(mistakes, findMisspelled(fields, objects, "in "+typename.Of(t)+", the field")...)
}

// jsonFieldOf describes a field as encoding/json reads it, or reports false if that skips it.
func jsonFieldOf(f reflect.StructField) (scripted.Field, bool) {
	tag, options, _ := strings.Cut(f.Tag.Get("json"), ",")
	name := cmp.Or(tag, f.Name)
	return scripted.Field{
		Name:       name,
		Takes:      func(key string) bool { return strings.EqualFold(key, name) },
		Fits:       func(value json.RawMessage) bool { return json.Unmarshal(value, reflect.New(f.Type).Interface()) == nil },
		IsOptional: f.Type.Kind() == reflect.Pointer || strings.Contains(options, "omit"),
	}, f.IsExported() && tag != "-" && !(f.Anonymous && tag == "")
}

func valuesOf(f scripted.Field, objects []object) (values []json.RawMessage) {
	for _, o := range objects {
		for key, value := range o {
			if f.Takes(key) {
				values = append(values, value)
			}
		}
	}
	return values
}
