package dbkeys

import (
	"database/sql"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// This file lists the pairs of types that each database can compare. Most others have several spellings of a value: the
// number 7 equals the text '007', which no index finds.

// A comparison turns a key into a parameter. The zero value means that the types cannot be compared.
type comparison struct {
	// convert returns false for a key that the column cannot hold.
	convert func(key string) (arg any, fits bool)
	// cast is the type of the parameter, or "".
	cast string
}

func inPostgres(typeName string, readAs Class) comparison {
	is := func(names ...string) bool { return slices.Contains(names, typeName) }
	switch {
	case is("INT2", "INT4", "INT8") && (readAs == Number || readAs == Text):
		return comparison{asInteger, "int8"}
	case is("NUMERIC") && readAs == Number:
		return comparison{asIs, "numeric"}
	case is("TEXT", "VARCHAR") && readAs == Text:
		return comparison{asPostgresText, "text"}
	case is("BPCHAR") && (readAs == Text || readAs == PaddedText):
		return comparison{asPostgresText, "bpchar"}
	case is("UUID") && (readAs == UUID || readAs == Text):
		return comparison{asUUID, "uuid"}
	case is("BYTEA") && readAs == Bytes:
		return comparison{asBytes, "bytea"}
	case is("BOOL") && readAs == Bool:
		return comparison{asBool, "bool"}
	case is("DATE") && readAs == Date, is("TIMESTAMP") && readAs == Timestamp, is("TIMESTAMPTZ") && readAs == Instant:
		return comparison{asIs, typeName}
	}
	return comparison{}
}

func inMySQL(c *sql.ColumnType, readAs Class) comparison {
	typeName, isUnsigned := strings.CutPrefix(c.DatabaseTypeName(), "UNSIGNED ")
	is := func(names ...string) bool { return slices.Contains(names, typeName) }
	isInteger := is("TINYINT", "SMALLINT", "MEDIUMINT", "INT", "BIGINT")
	switch {
	case isInteger && isUnsigned && (readAs == Number || readAs == Text):
		return comparison{convert: asUnsigned}
	case isInteger && (readAs == Number || readAs == Text):
		return comparison{convert: asInteger}
	case isInteger && readAs == Bool:
		return comparison{convert: asBool}
	case is("DECIMAL") && readAs == Number: // without a cast, MySQL compares a DECIMAL with a string in floating point
		_, scale, _ := c.DecimalSize()
		return comparison{asIs, fmt.Sprintf("DECIMAL(65, %d)", scale)}
	case is("CHAR", "VARCHAR", "ENUM", "TINYTEXT", "TEXT", "MEDIUMTEXT", "LONGTEXT") && readAs == Text, is("CHAR") && readAs == PaddedText:
		return comparison{convert: asUTF8}
	case is("BINARY", "VARBINARY", "TINYBLOB", "BLOB", "MEDIUMBLOB", "LONGBLOB") && readAs == Bytes:
		return comparison{convert: asBytes}
	case is("DATE") && readAs == Date:
		return comparison{convert: asTime(time.DateOnly)}
	case is("DATETIME", "TIMESTAMP") && readAs == Timestamp:
		return comparison{convert: asTime(time.DateTime)}
	}
	return comparison{}
}

// inSQLite follows the rules of affinity, which determine how a column stores a value. Times are texts in any format.
func inSQLite(typeName string, readAs Class) comparison {
	has := func(parts ...string) bool {
		return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(strings.ToUpper(typeName), part) })
	}
	switch {
	case has("INT", "NUMERIC", "DECIMAL") && readAs == Number:
		return comparison{convert: asIntegerOrFloat}
	case has("INT", "CHAR", "CLOB", "TEXT", "UUID") && readAs == Text:
		return comparison{convert: asIs}
	case has("BLOB") && readAs == Bytes:
		return comparison{convert: asBytes}
	}
	return comparison{}
}

func asIs(key string) (any, bool)   { return key, true }
func asBool(key string) (any, bool) { return key == "true", true }
func asUTF8(key string) (any, bool) { return key, utf8.ValidString(key) }

func asPostgresText(key string) (any, bool) {
	return key, utf8.ValidString(key) && !strings.Contains(key, "\x00")
}

func asInteger(key string) (any, bool) {
	n, err := strconv.ParseInt(key, 10, 64)
	return n, err == nil
}

func asUnsigned(key string) (any, bool) {
	n, err := strconv.ParseUint(key, 10, 64)
	return n, err == nil
}

func asIntegerOrFloat(key string) (any, bool) {
	if n, isInteger := asInteger(key); isInteger {
		return n, true
	}
	f, err := strconv.ParseFloat(key, 64)
	return f, err == nil
}

var uuidPattern = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

func asUUID(key string) (any, bool) { return key, uuidPattern.MatchString(key) }

func asBytes(key string) (any, bool) {
	b, err := hex.DecodeString(strings.TrimPrefix(key, `\x`))
	return b, err == nil
}

// asTime rejects infinite times, and years that do not have four digits.
func asTime(layout string) func(string) (any, bool) {
	return func(key string) (any, bool) {
		_, err := time.Parse(layout, key)
		return key, err == nil
	}
}
