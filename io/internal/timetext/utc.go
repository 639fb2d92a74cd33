package timetext

import (
	"encoding/binary"
	"time"
)

// ParseUTC parses the commonest form of RFC 3339, which ends in Z, about three times as fast as [time.Parse] and with
// the same result. For any other text, ok is false.
func ParseUTC(b []byte) (t time.Time, ok bool) {
	const baseLen = len("2006-01-02T15:04:05")
	last := len(b) - 1
	if last < baseLen || b[last] != 'Z' {
		return t, false
	}
	date, dateOK := parseDigitPairs(b[:8], 0x2d30302d30303030, 0xff0000ff00000000)      // 0000-00-
	clock, clockOK := parseDigitPairs(b[11:19], 0x30303a30303a3030, 0x0000ff0000ff0000) // 00:00:00
	if !dateOK || !clockOK || b[10] != 'T' {
		return t, false
	}
	year, month, day := uint32(byte(date))*100+uint32(byte(date>>16)), uint32(byte(date>>40)), twoDigits(b[8], b[9])
	hour, minute, second := uint32(byte(clock)), uint32(byte(clock>>24)), uint32(byte(clock>>48))
	if year-1 >= 9999 || month-1 >= 12 || day-1 >= daysIn(year, month) || hour > 23 || minute > 59 || second > 59 {
		return t, false
	}
	var nanos int64
	if last > baseLen {
		fraction := b[baseLen+1 : last]
		if b[baseLen] != '.' || len(fraction) == 0 || len(fraction) > 9 {
			return t, false
		}
		for _, c := range fraction {
			if c-'0' > 9 {
				return t, false
			}
			nanos = nanos*10 + int64(c-'0')
		}
		nanos *= nanosPerDigit[len(fraction)]
	}
	if month <= 2 { // count years from March, so that the leap day comes last
		year, month = year-1, month+12
	}
	const epoch = 719_469 // the value of days for 1970-01-01
	days := year*365 + year/4 - year/100 + year/400 + (153*(month-3)+2)/5 + day
	return time.Unix((int64(days)-epoch)*86400+int64(hour*3600+minute*60+second), nanos).UTC(), true
}

var nanosPerDigit = [10]int64{1: 1e8, 1e7, 1e6, 1e5, 1e4, 1e3, 100, 10, 1}

// parseDigitPairs checks eight bytes of b against a little-endian pattern, which has '0' wherever a digit is expected. The
// separators argument is a mask of the bytes that must match exactly. Byte i of the result is the two-digit number that
// starts at b[i].
func parseDigitPairs(b []byte, pattern, separators uint64) (pairs uint64, ok bool) {
	const eachByte = 0x0101010101010101
	digits := binary.LittleEndian.Uint64(b) ^ pattern
	return digits*10 + digits>>8, (digits|(digits+6*eachByte))&(0xf0*eachByte)|digits&separators == 0
}

// twoDigits returns the number with the digits a and b. If either is not a digit, the result is too large to be a valid
// part of a date or time.
func twoDigits(a, b byte) uint32 {
	if a-'0' > 9 || b-'0' > 9 {
		return 1 << 16
	}
	return uint32(a-'0')*10 + uint32(b-'0')
}

func daysIn(year, month uint32) uint32 {
	if month != 2 {
		return 30 + (month+month/8)%2
	}
	if year%4 == 0 && (year%100 != 0 || year%400 == 0) {
		return 29
	}
	return 28
}
