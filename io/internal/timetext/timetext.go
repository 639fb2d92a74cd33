// Package timetext parses timestamps in their common spellings.
//
// The invariant: a result never depends on the time zone of the machine, and a spelling with several possible
// meanings, such as 01/03/2024 or the abbreviation CST, is an error unless the Parser resolves it.
package timetext

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// A Parser parses timestamps. The zero Parser accepts the common spellings and defaults to UTC.
type Parser struct {
	// Layout is a layout of [time.Parse], or unix, unixms, unixus or unixns. If it is set, the only other
	// accepted spelling is RFC 3339.
	Layout string
	// Zone applies to timestamps without a zone, and resolves abbreviations. Nil means UTC.
	Zone *time.Location
}

// epochFractionDigits maps each epoch layout to the number of decimal digits between its unit and a nanosecond.
var epochFractionDigits = map[string]int{"unix": 9, "unixms": 6, "unixus": 3, "unixns": 0}

// Validate returns an error if p's Zone depends on the machine, or if p's Layout is invalid or has no year.
func (p Parser) Validate() error {
	if p.Zone != nil && p.Zone.String() == "Local" {
		return errors.New("Zone is time.Local, which differs between machines; load the zone by name with time.LoadLocation")
	}
	if _, epoch := epochFractionDigits[p.Layout]; epoch || p.Layout == "" {
		return nil
	}
	sample := time.Date(2017, 11, 23, 0, 0, 0, 0, time.UTC)
	if t, err := time.Parse(p.Layout, sample.Format(p.Layout)); err != nil || t.Year() != sample.Year() {
		return fmt.Errorf(`the time layout %q has no year or is invalid; spell out Go's reference time, as in "02.01.2006 15:04:05", or use "unix", "unixms", "unixus" or "unixns"`, p.Layout)
	}
	return nil
}

// Parse returns the instant that s denotes.
func (p Parser) Parse(s string) (time.Time, error) {
	s = strings.TrimSpace(s)
	if p.Layout != "" {
		t, err := p.parseLayout(s)
		if err != nil {
			if t, err := time.ParseInLocation(time.RFC3339, s, time.UTC); err == nil {
				return t, nil
			}
		}
		return t, err
	}
	if len(s) >= len("2006-01-02T15:04:05Z") && s[10] == 'T' && (s[len(s)-1] == 'Z' || s[len(s)-3] == ':') {
		if t, err := time.ParseInLocation(time.RFC3339, s, time.UTC); err == nil {
			return t, nil
		}
	}
	wall, zone, err := parseCommonLayouts(s)
	if err != nil {
		return time.Time{}, fmt.Errorf("parsing time %.60q: %w", s, err)
	}
	return p.applyZone(s, wall, zone)
}

func (p Parser) parseLayout(s string) (time.Time, error) {
	if digits, ok := epochFractionDigits[p.Layout]; ok {
		t, ok := parseEpoch(s, digits)
		if !ok {
			return t, fmt.Errorf("parsing time %.60q: not a time in the years 1 to 9999 in the layout %q; check the unit", s, p.Layout)
		}
		return t, nil
	}
	t, err := time.ParseInLocation(p.Layout, s, time.UTC)
	switch {
	case err != nil:
		return t, fmt.Errorf("parsing time %.60q: not a valid time in the layout %q", s, p.Layout)
	case strings.Contains(p.Layout, "Z07"), strings.Contains(p.Layout, "-07"):
		return t, nil
	case strings.Contains(p.Layout, "MST"): // package time reads every abbreviation as UTC
		name, _ := t.Zone()
		return p.applyZone(s, t.UTC(), name)
	case strings.HasSuffix(p.Layout, "Z"), strings.Contains(p.Layout, "UTC"), strings.Contains(p.Layout, "GMT"):
		return t, nil
	}
	return p.applyZone(s, t, "")
}

// parseEpoch parses a decimal count of units since 1970 without rounding it to a float64.
func parseEpoch(s string, digits int) (time.Time, bool) {
	if strings.ContainsAny(s, "eE") {
		x, err := strconv.ParseFloat(s, 64)
		if err != nil {
			return time.Time{}, false
		}
		s = strconv.FormatFloat(x, 'f', -1, 64)
	}
	integerPart, fraction, _ := strings.Cut(s, ".")
	n, err := strconv.ParseInt(integerPart, 10, 64)
	if err != nil || prefixLen(fraction, "0123456789") < len(fraction) {
		return time.Time{}, false
	}
	nanos, _ := strconv.ParseInt("0"+(fraction + "000000000")[:digits], 10, 64)
	if s[0] == '-' {
		nanos = -nanos
	}
	unit := int64(math.Pow10(digits))
	perSecond := 1e9 / unit
	const year1, year10000 = -62135596800, 253402300800
	seconds := n / perSecond
	return time.Unix(seconds, n%perSecond*unit+nanos).UTC(), seconds > year1 && seconds < year10000
}

// prefixLen returns the length of the longest prefix of s that consists of chars.
func prefixLen(s, chars string) int { return len(s) - len(strings.TrimLeft(s, chars)) }

// LikelierLayout returns the epoch layout with a larger unit in which a number is a time from 2005 to 2049, or "".
func LikelierLayout(layout string, number float64) string {
	const year2005, year2050 = 1104537600, 2524608000
	digits, isEpoch := epochFractionDigits[layout]
	if !isEpoch {
		return ""
	}
	for other, otherDigits := range epochFractionDigits {
		seconds := number / math.Pow10(9-otherDigits)
		if otherDigits > digits && seconds >= year2005 && seconds < year2050 {
			return other
		}
	}
	return ""
}
