package outage

import (
	"database/sql"
	"fmt"
	"net"
	"reflect"
	"regexp"
	"strings"
)

// AddressOfDatabase returns the host and port of db, or "" if they are unknown.
//
// Package sql does not expose them, so this function reads the fields of the connector: that of sql.Open, pgx, MySQL's
// driver or the SQL connector 'database'. Tests with those drivers guard the names.
func AddressOfDatabase(db *sql.DB) string {
	connector := fieldOf(reflect.ValueOf(db), "connector")
	for _, name := range []string{"dsn", "name"} {
		if dsn := fieldOf(connector, name); dsn.Kind() == reflect.String {
			return AddressOfDSN(dsn.String())
		}
	}
	if address := fieldOf(fieldOf(connector, "cfg"), "Addr"); address.Kind() == reflect.String {
		return address.String()
	}
	config := fieldOf(connector, "ConnConfig")
	if host := fieldOf(config, "Host"); host.Kind() == reflect.String {
		return net.JoinHostPort(host.String(), fmt.Sprint(fieldOf(config, "Port")))
	}
	return ""
}

// fieldOf returns a field of the struct that v holds or points to, or else the zero Value.
func fieldOf(v reflect.Value, name string) reflect.Value {
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	if v.Kind() != reflect.Struct {
		return reflect.Value{}
	}
	field, found := v.Type().FieldByName(name)
	if !found {
		return reflect.Value{}
	}
	v, _ = v.FieldByIndexErr(field.Index) // the zero Value for a nil embedded pointer
	return v
}

var (
	// urlDSN captures the authority of a URL and the rest. Package url rejects some lists of hosts.
	urlDSN = regexp.MustCompile(`(?s)^\w+://([^/?#]*)(.*)`)
	// mysqlDSN captures the address in user:password@tcp(host:port)/database.
	mysqlDSN = regexp.MustCompile(`(?s)^(?:.*@)?\w+\(([^()@]*)\)/[^@]*$`)
	// keywordDSN matches the start of a list such as "host=db port=5432", and keywordSetting one of its settings.
	keywordDSN     = regexp.MustCompile(`^\s*\w+\s*=`)
	keywordSetting = regexp.MustCompile(`(\w+)\s*=\s*('(?:[^'\\]|\\.)*'?|(?:[^\s\\;]|\\.)*)`)
	querySetting   = regexp.MustCompile(`[?&](\w+)=([^&]*)`)
)

// AddressOfDSN returns the hosts and ports in a data source name. It returns "" if it cannot tell them from the credentials.
func AddressOfDSN(dsn string) string {
	if match := urlDSN.FindStringSubmatch(dsn); match != nil {
		authority, rest := match[1], match[2]
		if strings.Contains(rest, "@") { // the password may contain a slash
			return ""
		}
		hosts := authority[strings.LastIndex(authority, "@")+1:]
		return strings.TrimSpace(hosts + " " + addressSettings(querySetting, rest))
	}
	if match := mysqlDSN.FindStringSubmatch(dsn); match != nil {
		return match[1]
	}
	if keywordDSN.MatchString(dsn) {
		return addressSettings(keywordSetting, dsn)
	}
	return ""
}

// addressSettings returns the settings of text that locate the server.
func addressSettings(setting *regexp.Regexp, text string) string {
	var found []string
	for _, match := range setting.FindAllStringSubmatch(text, -1) {
		switch name := strings.ToLower(match[1]); name {
		case "host", "port", "server":
			found = append(found, name+"="+match[2])
		}
	}
	return strings.Join(found, " ")
}
