package avroformat

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/avro"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/columnname"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/io/tables/internal/logical"
	"github.com/millrace/millrace/io/tables/internal/schemas"
)

// labelBranches gives a label to each record of a union that has the same fields as another, because their JSON would not
// tell them apart. The record is copied, so that it has no label elsewhere in the schema.
func (n *node) labelBranches() {
	fieldsOf := func(record *node) []string {
		names := lists.Map(record.Fields, func(f avro.SchemaField) string { return columnname.Fold(f.Name) })
		slices.Sort(names)
		return names
	}
	for i, branch := range n.children {
		hasTwin := branch.kind == recordKind && slices.ContainsFunc(n.children, func(other *node) bool {
			return other != branch && other.kind == recordKind && slices.Equal(fieldsOf(other), fieldsOf(branch))
		})
		if hasTwin {
			labeled := *branch
			labeled.label = string(value.AppendQuoted(nil, branch.fullName))
			n.children[i] = &labeled
		}
	}
}

// A fit ranks a branch for a value, from the best.
type fit int

const (
	sameFields fit = iota
	sameType
	// A string accepts every value, and a float accepts every number.
	otherType
	fits
)

func (n *node) fitOf(member string) fit {
	if n.kind == recordKind && member[0] == '{' {
		count := 0
		for key := range value.Members(member) {
			if key != schemas.BranchField {
				count++
			}
		}
		if count == len(n.Fields) {
			return sameFields
		}
	}
	if n.converts(member) {
		return otherType
	}
	return sameType
}

// encodeUnion uses the first of the best branches that accept the value.
func (n *node) encodeUnion(b []byte, member string) ([]byte, error) {
	var err error
	for f := range fits {
		for i, branch := range n.children {
			if (branch.kind == nullKind) != (member == "null") || branch.fitOf(member) != f {
				continue
			}
			var encoded []byte
			encoded, err = branch.encode(binary.AppendVarint(b, int64(i)), member)
			if err == nil {
				return encoded, n.checkTwins(i, member)
			}
		}
	}
	if err == nil {
		err = n.mismatch(member)
	}
	return nil, err
}

// checkTwins returns an error if a later record fits a value as well as the chosen branch.
func (n *node) checkTwins(chosen int, member string) error {
	branch := n.children[chosen]
	if branch.label == "" || value.Member(member, schemas.BranchField) == branch.label {
		return nil
	}
	for _, other := range n.children[chosen+1:] {
		if other.label == "" || len(other.Fields) != len(branch.Fields) {
			continue
		}
		if _, err := other.encode(nil, member); err == nil {
			return fmt.Errorf(`the value fits both %s and %s; name the branch in its member "%s", which a struct declares as "%[3]s" text`, branch.label, other.label, schemas.BranchField)
		}
	}
	return nil
}

// hasLabel reports whether the value of a [schemas.BranchField] allows the record n. The namespace is optional.
func (n *node) hasLabel(member string) bool {
	name := logical.Text(member)
	return member == "null" || name == n.fullName || name == withoutNamespace(n.fullName)
}

// converts reports whether encoding a JSON value as n would change its type or may round it.
func (n *node) converts(member string) bool {
	isString := member[0] == '"'
	switch n.kind {
	case stringKind:
		return !isString
	case doubleKind:
		return isString || !strings.ContainsAny(member, ".eE")
	}
	return n.kind == floatKind || n.meaning == decimal && isString
}
