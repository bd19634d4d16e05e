package main

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"gorm.io/gorm"
)

type item struct{ ID, N int }

// objects are older than the transaction that writes them.
type objects struct{ changed, deleted, created item }

type objectsKey struct{}

var branches []func()

func withObjects(ctx context.Context) context.Context {
	return context.WithValue(ctx, objectsKey{}, &objects{item{-1, 10}, item{-2, 20}, item{N: 30}})
}

func (o *objects) write(tx *gorm.DB) error {
	if err := tx.Model(&o.changed).Update("n", o.changed.N+1).Error; err != nil {
		return err
	}
	if err := tx.Delete(&o.deleted).Error; err != nil || o.created.ID != 0 {
		return err
	}
	return tx.Create(&o.created).Error
}

func join() {
	for _, branch := range branches {
		branch()
	}
	branches = nil
}

// misuse runs the steps of sdk/test/misuse.py.
func misuse(ctx context.Context, h handle, s step) (err error) {
	switch {
	case s.Late != nil:
		branches = append(branches, func() { _, _ = runSteps(context.WithoutCancel(ctx), h, s.Late) })
	case s.Join:
		join()
	case s.Group != nil:
		if _, err = runSteps(ctx, h, s.Group); err != nil {
			err = errors.Join(&pgconn.PgError{Code: "25P02"}, err)
		}
	case s.Own != "":
		err = h.end(ctx, s.Own)
	case s.Objects:
		err = ctx.Value(objectsKey{}).(*objects).write(h.(gormHandle).tx)
	case s.Mistake == "open rows":
		err = h.leaveRows(ctx)
	case s.Mistake == "statement context":
		short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
		defer cancel()
		_, err = h.value(short, "SELECT pg_sleep(3600)::text")
	}
	return err
}

func (h pgxHandle) end(ctx context.Context, method string) error {
	if method == "commit" {
		return h.tx.Commit(ctx)
	}
	return h.tx.Rollback(ctx)
}

func (h gormHandle) end(_ context.Context, method string) error {
	if method == "commit" {
		return h.tx.Commit().Error
	}
	return h.tx.Rollback().Error
}

func (h pgxHandle) leaveRows(ctx context.Context) error {
	_, err := h.tx.Query(ctx, "SELECT generate_series(1, 5)")
	return err
}

func (h gormHandle) leaveRows(context.Context) error {
	_, err := h.tx.Raw("SELECT generate_series(1, 5)").Rows()
	return err
}
