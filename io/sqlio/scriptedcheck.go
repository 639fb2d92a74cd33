package sqlio

import (
	"reflect"
	"slices"
	"strings"
)

// checkScripted makes the checks of the writer that need no database.
func (d *database) checkScripted(element any) error {
	if u := d.upserter; u != nil && u.row.columns == nil {
		keys, err := u.keyReader()
		if err == nil {
			err = d.checkConversion(keys, element, d.judgeByDriverName)
		}
		if err != nil {
			return d.wrap(err)
		}
	}
	_, err := d.codec.Encode(element)
	return err
}

// judgeByDriverName replaces askDriver. The drivers of MySQL and SQLite convert no composite value, but others may.
func (d *database) judgeByDriverName(_ int, v any, standardErr error) error {
	driverType := reflect.TypeOf(d.db.Driver())
	if driverType.Kind() == reflect.Pointer {
		driverType = driverType.Elem()
	}
	isStandard := strings.Contains(driverType.PkgPath(), "mysql") || strings.Contains(driverType.PkgPath(), "sqlite")
	isComposite := slices.Contains([]reflect.Kind{reflect.Slice, reflect.Array, reflect.Map, reflect.Struct}, reflect.Indirect(reflect.ValueOf(v)).Kind())
	if isStandard && isComposite {
		return standardErr
	}
	return nil
}
