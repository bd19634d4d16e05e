class AddFavorites < ActiveRecord::Migration[6.1]
  disable_ddl_transaction!

  def change
    add_reference :authors, :favorite, type: :uuid, foreign_key: { to_table: :books }
    add_index :books, %i[title price], name: "books_by_title", where: "price > 0", algorithm: :concurrently
    change_column_null :books, :title, false, "untitled"
  end
end
