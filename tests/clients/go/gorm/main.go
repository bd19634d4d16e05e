// GORM: tables made and changed from structs, and what it does with their rows.
package main

import (
	"fmt"
	"log"
	"reflect"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/lib/pq"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
	"gorm.io/gorm/logger"
)

// Customer is somebody who orders.
type Customer struct {
	ID       uint
	Email    string         `gorm:"size:120;not null;uniqueIndex"`
	Name     string         `gorm:"size:80;not null;index"`
	Settings map[string]any `gorm:"type:jsonb;serializer:json"`
	Orders   []Order        `gorm:"constraint:OnDelete:CASCADE"`
}

// Order is what one customer has ordered at once.
type Order struct {
	ID         uint
	CustomerID uint           `gorm:"not null;index"`
	Status     string         `gorm:"size:8;not null;default:open;check:status_known,status IN ('open','paid')"`
	Labels     pq.StringArray `gorm:"type:text[]"`
	Total      float64        `gorm:"type:numeric(10,2);not null"`
	PlacedAt   time.Time      `gorm:"autoCreateTime"`
}

// The second version of the orders' table.
type orderWithRemark struct {
	Order
	Remark string `gorm:"not null;default:none"`
}

func (orderWithRemark) TableName() string { return "orders" }

func must(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func same(got, want any, what string) {
	if !reflect.DeepEqual(got, want) {
		log.Panicf("%s: got %v, want %v", what, got, want)
	}
}

// rejected returns the constraint that a change runs into.
func rejected(err error) string {
	if pgErr, ok := err.(*pgconn.PgError); ok {
		return pgErr.ConstraintName
	}
	return fmt.Sprint(err)
}

// useModels has relations, JSON, arrays, upserts and constraints.
func useModels(db *gorm.DB) {
	ann := Customer{
		Email: "ann@example.org", Name: "Ann", Settings: map[string]any{"news": true, "langs": []any{"en", "pl"}},
		Orders: []Order{{Labels: pq.StringArray{"gift", "fragile"}, Total: 34.99}, {Total: 5}},
	}
	must(db.Create(&ann).Error)
	must(db.Create([]*Customer{{Email: "bob@example.org", Name: "Bob"}, {Email: "cid@example.org", Name: "Cid"}}).Error)
	err := db.Transaction(func(tx *gorm.DB) error {
		must(tx.Model(&ann).Update("name", "Anna").Error)
		same(rejected(tx.Transaction(func(inner *gorm.DB) error {
			return inner.Create(&Order{CustomerID: ann.ID, Status: "lost"}).Error
		})), "status_known", "a check within a savepoint")
		return gorm.ErrInvalidTransaction
	})
	same(err, gorm.ErrInvalidTransaction, "rollback")
	same(rejected(db.Create(&Order{CustomerID: 99}).Error), "fk_customers_orders", "an order of nobody")

	var found Customer
	must(db.Preload("Orders", func(orders *gorm.DB) *gorm.DB { return orders.Order("total") }).
		Where("settings @> ?", `{"langs": ["pl"]}`).Take(&found).Error)
	same(found.Name, "Ann", "found by JSON")
	same(found.Settings, ann.Settings, "JSON")
	same([]float64{found.Orders[0].Total, found.Orders[1].Total}, []float64{5, 34.99}, "orders")
	same(found.Orders[1].Labels, pq.StringArray{"gift", "fragile"}, "array")
	var names []string
	must(db.Model(&Customer{}).Joins("JOIN orders ON orders.customer_id = customers.id").
		Where("? = ANY (labels)", "gift").Pluck("name", &names).Error)
	same(names, []string{"Ann"}, "found by a label")

	again := Customer{Email: "bob@example.org", Name: "Rob"}
	must(db.Clauses(clause.OnConflict{
		Columns: []clause.Column{{Name: "email"}}, DoUpdates: clause.AssignmentColumns([]string{"name"}),
	}, clause.Returning{}).Create(&again).Error)
	same(again.Name, "Rob", "upsert")
	var renamed Customer
	must(db.Where("email = ?", "cid@example.org").Assign(Customer{Name: "Sid"}).FirstOrCreate(&renamed).Error)
	same(renamed.Name, "Sid", "found and changed")

	must(db.Delete(&ann).Error)
	var left int64
	must(db.Model(&Order{}).Count(&left).Error)
	same(left, int64(0), "orders of a deleted customer")
}

func main() {
	// The connection comes from the environment.
	db, err := gorm.Open(postgres.Open(""), &gorm.Config{Logger: logger.Discard})
	must(err)
	changes := 0
	must(db.Callback().Raw().Before("gorm:raw").Register("count", func(tx *gorm.DB) {
		if sql := tx.Statement.SQL.String(); strings.HasPrefix(sql, "ALTER") || strings.HasPrefix(sql, "CREATE") {
			changes++
		}
	}))
	migrate := func(models ...any) int {
		changes = 0
		must(db.AutoMigrate(models...))
		return changes
	}

	migrate(&Customer{}, &Order{})
	same(migrate(&Customer{}, &Order{}), 0, "changes of tables that are as they should be")
	useModels(db)

	same(migrate(&orderWithRemark{}), 1, "changes for a column")
	columns, err := db.Migrator().ColumnTypes("orders")
	must(err)
	remark := columns[len(columns)-1]
	value, _ := remark.DefaultValue()
	same([]string{remark.Name(), remark.DatabaseTypeName(), value}, []string{"remark", "text", "none"}, "the column")
	must(db.Migrator().DropColumn(&orderWithRemark{}, "remark"))
	same(db.Migrator().HasColumn(&orderWithRemark{}, "remark"), false, "the dropped column")
	must(db.Migrator().DropTable(&Customer{}, &Order{}))
	tables, err := db.Migrator().GetTables()
	must(err)
	same(len(tables), 0, "tables left")
	fmt.Println("GORM: tables made, changed and dropped")
}
