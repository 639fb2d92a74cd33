package coder

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unicode"
)

// This file parses the tag that lists a field's former names, and maps fields to stored fields.

const (
	tagKey           = "millrace"
	renameTagKeyword = "was"
)

// renameTagFor returns the tag of a field that was called name.
func renameTagFor(name string) string {
	return fmt.Sprintf("`%s:\"%s=%s\"`", tagKey, renameTagKeyword, name)
}

// formerNames returns the former names of f, newest first. The before argument holds the struct fields that precede f.
func (b *codecBuilder) formerNames(f reflect.StructField, before []nodeField, path string) []string {
	if b.checkEncodableOnly {
		return nil
	}
	names, ok := parseRenameTag(f.Tag)
	if !ok {
		b.rejectType(path, unsupportedReason{
			fmt.Sprintf("has a malformed tag (%s)", f.Tag),
			"write " + renameTagFor("OldName") + ", or several former names with commas, newest first",
		})
	}
	for _, name := range names {
		if name == f.Name {
			b.rejectType(path, unsupportedReason{"has its own name as a former one", "remove " + name + " from its tag"})
		}
		if i := slices.IndexFunc(before, func(g nodeField) bool { return slices.Contains(g.formerNames, name) }); i >= 0 {
			b.rejectType(path, unsupportedReason{
				fmt.Sprintf("has the former name %s, as does the field %s, and only one of them can receive the saved values", name, before[i].name),
				"keep it in the tag of the field that had the name last",
			})
		}
	}
	return names
}

// parseRenameTag returns the former names in a tag, or false if it looks like a malformed rename tag. It ignores other
// values, because programs may use the key for their own tags.
func parseRenameTag(tag reflect.StructTag) (names []string, ok bool) {
	value, found := tag.Lookup(tagKey)
	if !found { // the quotes may be missing
		_, rest, _ := strings.Cut(" "+string(tag), " "+tagKey+":")
		return nil, !strings.HasPrefix(strings.TrimLeft(rest, ` "'`), renameTagKeyword)
	}
	list, found := strings.CutPrefix(value, renameTagKeyword+"=")
	if !found {
		return nil, !resemblesRenameTag(value)
	}
	return parseFieldNames(list)
}

// parseFieldNames parses a comma-separated list of field names.
func parseFieldNames(list string) (names []string, ok bool) {
	for name := range strings.SplitSeq(list, ",") {
		name = strings.TrimSpace(name)
		if !isFieldName(name) {
			return nil, false
		}
		names = append(names, name)
	}
	return names, true
}

func isFieldName(name string) bool {
	for i, r := range name {
		if r != '_' && !unicode.IsLetter(r) && (i == 0 || !unicode.IsDigit(r)) {
			return false
		}
	}
	return name != "" && name != "_"
}

// resemblesRenameTag reports whether a tag's value begins with "was", or with a likely typo of it followed by "=": a
// missing, extra or wrong letter, or a transposition.
func resemblesRenameTag(value string) bool {
	value = strings.ToLower(strings.TrimSpace(value))
	rest := strings.TrimLeftFunc(value, unicode.IsLetter)
	word := value[:len(value)-len(rest)]
	common := 0
	for _, r := range renameTagKeyword {
		if strings.ContainsRune(word, r) {
			common++
		}
	}
	return word == renameTagKeyword || strings.HasPrefix(rest, "=") && common >= max(len(renameTagKeyword), len(word))-1
}

// storedFieldIndexes returns, for each field of the struct current, the index of the stored field that it is read from,
// or -1. No stored field is used twice.
func storedFieldIndexes(stored, current *schemaNode) []int {
	if stored.latest == nil {
		return matchFields(stored, current)
	}
	// A rename tag may refer to a field that was added after these values were stored.
	from := matchFields(stored.latest, current)
	for i, at := range from {
		if at >= 0 {
			from[i] = stored.fieldIndex(stored.latest.fields[at].name)
		}
	}
	return from
}

// fieldIndex returns the index of the named field of a struct, or -1.
func (n *schemaNode) fieldIndex(name string) int {
	return slices.IndexFunc(n.fields, func(f nodeField) bool { return f.name == name && !f.dropped })
}

// matchFields is storedFieldIndexes for two consecutive versions of a struct.
//
// A former name takes precedence over a field's current name, so fields can swap names and a new field can reuse an old
// name. If the stored field already has the same rename tag, the rename has been applied and is not repeated.
func matchFields(stored, current *schemaNode) []int {
	from := slices.Repeat([]int{-1}, len(current.fields))
	// indexByName returns the index of the stored field with f's name, or -1 if there is none or it is already matched
	// to another field.
	indexByName := func(f nodeField) int {
		if i := stored.fieldIndex(f.name); !slices.Contains(from, i) {
			return i
		}
		return -1
	}
	byTag := func(f nodeField) int {
		sameNameIndex := indexByName(f)
		for _, name := range f.formerNames {
			if sameNameIndex >= 0 && slices.Contains(stored.fields[sameNameIndex].formerNames, name) {
				break
			}
			if i := stored.fieldIndex(name); i >= 0 && !slices.Contains(from, i) {
				return i
			}
		}
		return -1
	}
	// Repeat until nothing changes: once a stored field is matched to a renamed field, the current field with the same
	// name must be matched by its own tag instead.
	for changed := true; changed; {
		changed = false
		for i, f := range current.fields {
			if from[i] < 0 && f.formerNames != nil {
				from[i] = byTag(f)
				changed = changed || from[i] >= 0
			}
		}
	}
	for i, f := range current.fields {
		if from[i] < 0 {
			from[i] = indexByName(f)
		}
	}
	return from
}
