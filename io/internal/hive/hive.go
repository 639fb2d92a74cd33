// Package hive parses Hive-style partition directories, such as day=2024-03-01, which Spark, Flink, pyarrow,
// DuckDB and package folders write.
//
// File connectors use this package to fill the struct fields for which a file has no column. It does no I/O. Invariant:
// decoding a directory name yields exactly the value that the writer encoded, or an error.
package hive

import (
	"encoding/hex"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// DefaultPartition is the directory value that stands for null and for the empty string.
const DefaultPartition = "__HIVE_DEFAULT_PARTITION__"

// A Partition is one directory named <Name>=<value>.
type Partition struct {
	// Name is the decoded name of the partition column.
	Name string
	// Directory is the name of the directory as stored.
	Directory string
}

// Partitions lists the partition directories above a file, the innermost first.
type Partitions []Partition

// PartitionsOf returns the partition directories in the path or URL of a file.
func PartitionsOf(path string) (partitions Partitions) {
	directories := strings.Split(filepath.ToSlash(path), "/")
	for _, directory := range slices.Backward(directories[:len(directories)-1]) {
		if name, _, ok := strings.Cut(directory, "="); ok && name != "" {
			partitions = append(partitions, Partition{unescape(name), directory})
		}
	}
	return partitions
}

// MayHavePartitions reports whether files that match a pattern can be in partition directories.
func MayHavePartitions(pattern string) bool {
	directories, name := filepath.Split(pattern)
	return strings.ContainsAny(directories, "=*?[") || name == "**"
}

// Find returns the innermost partition with the given name. If there is none, it compares names without
// regard to case and spaces, as the connectors do for columns.
func (all Partitions) Find(name string) (Partition, bool) {
	i := slices.IndexFunc(all, func(p Partition) bool { return p.Name == name })
	if i < 0 {
		i = slices.IndexFunc(all, func(p Partition) bool { return strings.EqualFold(withoutSpaces(p.Name), withoutSpaces(name)) })
	}
	if i < 0 {
		return Partition{}, false
	}
	return all[i], true
}

func withoutSpaces(name string) string { return strings.Join(strings.Fields(name), "") }

// hashSuffixPattern matches a key that package filesink has shortened. That package escapes every other "~".
var hashSuffixPattern = regexp.MustCompile(`~[0-9a-f]{64}$`)

// Value returns the decoded value. It is empty for a null, which the layout cannot distinguish from an empty string.
func (p Partition) Value() (string, error) {
	_, value, _ := strings.Cut(p.Directory, "=")
	switch {
	case value == DefaultPartition:
		return "", nil
	case hashSuffixPattern.MatchString(value):
		return "", fmt.Errorf("the partition directory %s has a truncated name (a prefix and a hash of a long key), so the key cannot be recovered; write the key as a column too, or remove the field", p.Directory)
	}
	return unescape(value), nil
}

// unescape decodes %XX. Unlike in a URL query, "+" is literal, and so is a "%" without two hexadecimal digits.
func unescape(text string) string {
	var decoded []byte
	for i := 0; i < len(text); i++ {
		if text[i] == '%' && i+2 < len(text) {
			if b, err := hex.DecodeString(text[i+1 : i+3]); err == nil {
				decoded = append(decoded, b...)
				i += 2
				continue
			}
		}
		decoded = append(decoded, text[i])
	}
	return string(decoded)
}
