package lineage

import "strings"

// tableDigestLength is the number of hexadecimal digits in the digest of a table's columns.
const tableDigestLength = 10

// KeyedTableOf returns the SQL table with a primary key that the named SQL transform reads or stores, or "". No record has
// that table, so it is decoded from the two stored forms of the name: "TABLE DIGEST" and "TABLE/rows DIGEST", either of
// which may be a composite.
func KeyedTableOf(name string) string {
	parts := strings.Split(name, "/")
	for i, part := range parts {
		space := strings.LastIndexByte(part, ' ')
		digest := part[space+1:]
		if space > 0 && len(digest) == tableDigestLength && strings.Trim(digest, "0123456789abcdef") == "" {
			parts[i] = part[:space]
			return strings.TrimSuffix(strings.Join(parts[:i+1], "/"), "/rows")
		}
	}
	return ""
}

// StoresKeyedTable reports whether the named SQL transform stores the rows of a table with a primary key.
func StoresKeyedTable(name string) bool { return strings.HasPrefix(name, KeyedTableOf(name)+"/rows ") }

// RoleOnEitherSide returns the role of an SQL operator, such as "aggregate by orders.shop′ 87682ab0d5", without the parts
// that depend on its side of a self-join: the primes on its columns, and the digest.
func RoleOnEitherSide(role string) string {
	end := max(strings.LastIndexByte(role, ' '), 0)
	return strings.ReplaceAll(role[:end], "′", "")
}
