package timetext

import (
	"fmt"
	"strings"
	"time"
)

// unambiguousZoneOffsets maps abbreviations that have a single meaning to their offset in hours.
var unambiguousZoneOffsets = map[string]int{
	"WET": 0, "WEST": 1, "CET": 1, "CEST": 2, "EET": 2, "EEST": 3, "HKT": 8, "JST": 9, "AEST": 10, "AEDT": 11,
	"NZST": 12, "NZDT": 13, "EDT": -4, "MDT": -6, "PDT": -7, "AKDT": -8, "AKST": -9, "HST": -10,
}

// applyZone interprets a wall-clock time in the given zone and returns the instant. The zone argument is the text that
// follows the time of day in s.
func (p Parser) applyZone(s string, wall time.Time, zone string) (time.Time, error) {
	zone = strings.TrimSpace(zone)
	switch zone {
	case "Z", "z", "UTC", "utc", "GMT", "UT", "Etc/UTC", "Z[UTC]", "Z[GMT]", "Z[Etc/UTC]":
		return wall, nil
	}
	if offset, ok := parseOffset(zone); ok {
		return applyUTCOffset(wall, offset), nil
	}
	if p.Zone == nil && zone == "" {
		return wall, nil
	}
	if p.Zone != nil {
		// The offsets a day before and after cover both sides of a daylight saving change.
		for _, shift := range [...]time.Duration{-24 * time.Hour, 24 * time.Hour} {
			_, offset := wall.Add(shift).In(p.Zone).Zone()
			t := wall.Add(-time.Duration(offset) * time.Second).In(p.Zone)
			if name, actual := t.Zone(); actual == offset && (zone == "" || zone == name || zone == p.Zone.String()) {
				return t, nil
			}
		}
		if zone == "" {
			return time.Time{}, fmt.Errorf("parsing time %.60q: this local time does not exist in %v because clocks were set forward; check Zone", s, p.Zone)
		}
	}
	if hours, ok := unambiguousZoneOffsets[zone]; ok {
		return applyUTCOffset(wall, hours*3600), nil
	}
	if zone[0] < 'A' || zone[0] > 'Z' {
		return time.Time{}, fmt.Errorf("parsing time %.60q: %w", s, errUnrecognizedTimestamp)
	}
	return time.Time{}, fmt.Errorf("parsing time %.60q: the time zone %.40q is ambiguous or unknown; set Zone to the location that uses it on that date, from time.LoadLocation", s, zone)
}

func applyUTCOffset(wall time.Time, seconds int) time.Time {
	if seconds == 0 {
		return wall
	}
	return wall.Add(-time.Duration(seconds) * time.Second).In(time.FixedZone("", seconds))
}

// parseOffset parses +01, +0100, +01:00 or GMT+1. It ignores a zone name after the offset, which Go, Java and
// JavaScript append.
func parseOffset(zone string) (seconds int, ok bool) {
	zone = strings.TrimPrefix(strings.TrimPrefix(zone, "UTC"), "GMT")
	if zone == "" || zone[0] != '+' && zone[0] != '-' {
		return 0, false
	}
	s := scanner{rest: zone[1:]}
	hours := s.scanNumber(1, 2)
	minutes, _ := s.scanComponent(":")
	seconds, _ = s.scanComponent(":")
	hasZoneName := strings.HasPrefix(s.rest, "[") || strings.HasPrefix(s.rest, " ") && s.rest != " AM" && s.rest != " PM"
	ok = !s.failed && hours < 24 && minutes < 60 && seconds < 60 && (s.rest == "" || hasZoneName)
	if seconds += hours*3600 + minutes*60; zone[0] == '-' {
		seconds = -seconds
	}
	return seconds, ok
}
