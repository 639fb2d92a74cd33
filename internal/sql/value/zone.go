package value

import (
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
)

// PostgreSQL reads the name of a zone in three ways, for which this file has LoadZone, ConversionZone and LiteralZone.

// abbreviations maps the common abbreviations to their minutes east of UTC. It lacks IST, which PostgreSQL takes for
// Israel and most people for India.
var abbreviations = map[string]int{
	"z": 0, "zulu": 0, "ut": 0, "uct": 0, "wet": 0, "west": 60, "bst": 60, "cet": 60, "cest": 120, "met": 60, "mest": 120, "mez": 60,
	"mesz": 120, "eet": 120, "eest": 180, "wat": 60, "sast": 120, "eat": 180, "pkt": 300, "hkt": 480, "pht": 480, "awst": 480,
	"jst": 540, "kst": 540, "acst": 570, "acdt": 630, "aest": 600, "aedt": 660, "nzst": 720, "nzdt": 780, "nst": -210, "ndt": -150,
	"brt": -180, "ast": -240, "adt": -180, "est": -300, "edt": -240, "cst": -360, "cdt": -300, "mst": -420, "mdt": -360, "pst": -480,
	"pdt": -420, "akst": -540, "akdt": -480, "hst": -600,
}

// These map the names of the time zone database, and their other spellings, to a *time.Location.
var zones, respelledZones sync.Map

// databaseZone returns UTC or the zone with exactly this name in the time zone database, or nil.
func databaseZone(name string) *time.Location {
	if strings.EqualFold(name, "utc") || strings.EqualFold(name, "gmt") {
		return time.UTC
	}
	if zone, ok := zones.Load(name); ok {
		return zone.(*time.Location)
	}
	zone, err := time.LoadLocation(name)
	if err != nil || name == "" || name == "Local" || name == "localtime" { // these depend on the machine
		return nil
	}
	zones.Store(strings.Clone(name), zone)
	return zone
}

var (
	zoneWord    = regexp.MustCompile(`[a-z]+`)
	posixZone   = regexp.MustCompile(`^([A-Za-z]{3,})?([+-]?)(\d{1,2})(?::([0-5]\d))?$`)
	isoZone     = regexp.MustCompile(`^([+-]) *(\d{1,2}?)(?::?([0-5]\d)|:([0-5]\d):([0-5]\d))?$`)
	wholeHours  = regexp.MustCompile(`^[+-]?\d{1,2}(?:\.\d+)?$`)
	zoneWordFix = map[string]string{"us": "US", "gmt": "GMT", "utc": "UTC", "of": "of", "es": "es", "au": "au"}
)

// namedZone is databaseZone for a name in any case.
func namedZone(name string) *time.Location {
	if zone, ok := respelledZones.Load(name); ok {
		return zone.(*time.Location)
	}
	if zone := databaseZone(name); zone != nil {
		return zone
	}
	capitalized := zoneWord.ReplaceAllStringFunc(strings.ToLower(name), func(word string) string {
		if fixed, ok := zoneWordFix[word]; ok {
			return fixed
		}
		return strings.ToUpper(word[:1]) + word[1:]
	})
	for _, spelling := range []string{capitalized, strings.ToUpper(name)} {
		if zone := databaseZone(spelling); zone != nil {
			respelledZones.Store(strings.Clone(name), zone)
			return zone
		}
	}
	return nil
}

// offsetSeconds returns the seconds of an offset, given its parts as text. An omitted part is 0.
func offsetSeconds(sign string, parts ...string) (seconds int) {
	unit := 3600
	for _, part := range parts {
		n, _ := strconv.Atoi(part)
		seconds += n * unit
		unit /= 60
	}
	if sign == "-" {
		return -seconds
	}
	return seconds
}

// maxOffsetSeconds limits the distance of a zone from UTC.
const maxOffsetSeconds = 16*3600 - 1

// fixedZone returns the zone with an offset to the east. Its name, such as +03 or -09:30, identifies the offset.
func fixedZone(seconds int) *time.Location {
	if seconds > maxOffsetSeconds || seconds < -maxOffsetSeconds {
		Fail("the offset of a time zone must be less than 16 hours")
	}
	name := time.Unix(0, 0).In(time.FixedZone("", seconds)).Format("-07:00:00")
	return time.FixedZone(strings.TrimSuffix(strings.TrimSuffix(name, ":00"), ":00"), seconds)
}

// posixOrNamedZone also accepts the POSIX forms, such as UTC+3, whose offsets count to the west.
func posixOrNamedZone(name string) *time.Location {
	if m := posixZone.FindStringSubmatch(name); m != nil {
		return fixedZone(-offsetSeconds(m[2], m[3], m[4]))
	}
	zone := namedZone(name)
	if zone == nil {
		Fail("unknown time zone %q; use UTC or a name such as 'Europe/Berlin'", name)
	}
	return zone
}

// LoadZone returns the zone of SET timezone. A number is the hours east of UTC.
func LoadZone(name string) *time.Location {
	if wholeHours.MatchString(name) {
		hours, _ := strconv.ParseFloat(name, 64)
		return fixedZone(int(hours * 3600))
	}
	return posixOrNamedZone(name)
}

// ConversionZone returns the zone of AT TIME ZONE. An abbreviation such as CET is a fixed offset, even if the time zone
// database has a zone of that name with daylight saving time.
func ConversionZone(name string) *time.Location {
	if minutes, ok := abbreviations[strings.ToLower(name)]; ok {
		return fixedZone(60 * minutes)
	}
	return posixOrNamedZone(name)
}

// LiteralZone returns the zone at the end of a timestamp. An offset counts to the east, as in ISO 8601.
func LiteralZone(name string) *time.Location {
	if m := isoZone.FindStringSubmatch(name); m != nil {
		return fixedZone(offsetSeconds(m[1], m[2], m[3]+m[4], m[5]))
	}
	if name != "" && name[0] <= '9' {
		Fail("the time zone %q is invalid; write an offset as in +05:30", name)
	}
	return ConversionZone(name)
}

// DiffersFromUTC reports whether a zone has another time than UTC in winter or in summer. UTC has several names, and nil is
// one of them.
func DiffersFromUTC(zone *time.Location) bool {
	const recentYear = 2025
	if zone == nil {
		return false
	}
	for _, month := range []time.Month{time.January, time.July} {
		_, offset := time.Date(recentYear, month, 1, 0, 0, 0, 0, zone).Zone()
		if offset != 0 {
			return true
		}
	}
	return false
}
