package phantomgorm

import (
	"errors"
	"reflect"
	"sync"

	"gorm.io/gorm"
)

// journals has the *journal of each running attempt, by its *sql.Tx.
var journals sync.Map

// journal restores the structs that a failed attempt has written. GORM and its hooks put generated keys and updated values into
// them, and leave them there after a rollback.
type journal struct {
	mutex  sync.Mutex
	fields []savedField
}

type savedField struct{ field, value reflect.Value }

func registerJournal(db *gorm.DB) error {
	const name = "phantomdb:journal"
	return errors.Join(
		db.Callback().Create().Before("*").Register(name, record),
		db.Callback().Update().Before("*").Register(name, record),
		db.Callback().Delete().Before("*").Register(name, record),
	)
}

func record(db *gorm.DB) {
	tx := db.Statement.ConnPool
	if prepared, ok := tx.(*gorm.PreparedStmtTX); ok {
		tx = prepared.Tx
	}
	if found, ok := journals.Load(tx); ok {
		j := found.(*journal)
		j.mutex.Lock()
		defer j.mutex.Unlock()
		model, dest := reflect.ValueOf(db.Statement.Model), reflect.ValueOf(db.Statement.Dest)
		j.saveRecords(model)
		if dest != model {
			j.saveRecords(dest)
		}
	}
}

// saveRecords does not follow associations, because GORM writes each with a statement of its own.
func (j *journal) saveRecords(value reflect.Value) {
	switch value.Kind() {
	case reflect.Pointer, reflect.Interface:
		j.saveRecords(value.Elem())
	case reflect.Slice, reflect.Array:
		for i := range value.Len() {
			j.saveRecords(value.Index(i))
		}
	case reflect.Struct:
		for i := range value.NumField() {
			if field := value.Field(i); value.Type().Field(i).Anonymous {
				j.saveRecords(field)
			} else {
				j.saveField(field)
			}
		}
	}
}

func (j *journal) saveField(field reflect.Value) {
	if !field.CanSet() {
		return
	}
	value := reflect.New(field.Type()).Elem()
	value.Set(field)
	j.fields = append(j.fields, savedField{field, value})
	// GORM assigns to a nullable column through its pointer.
	if field.Kind() == reflect.Pointer && field.Elem().Kind() != reflect.Struct {
		j.saveField(field.Elem())
	}
}

func (j *journal) undo() {
	j.mutex.Lock()
	defer j.mutex.Unlock()
	for i := len(j.fields) - 1; i >= 0; i-- {
		// Other goroutines may be reading a struct that only names the table.
		if saved := j.fields[i]; !reflect.DeepEqual(saved.field.Interface(), saved.value.Interface()) {
			saved.field.Set(saved.value)
		}
	}
	j.fields = nil
}
