class CreateLibrary < ActiveRecord::Migration[6.1]
  def change
    enable_extension "citext"
    create_table :authors, comment: "People who write" do |t|
      t.citext :name, null: false, index: { unique: true }
      t.integer :books_count, null: false, default: 0
      t.timestamps
    end
    create_table :books, id: :uuid do |t|
      t.references :author, null: false, foreign_key: { on_delete: :cascade }
      t.string :title, limit: 80
      t.decimal :price, precision: 6, scale: 2
      t.text :tags, array: true, default: [], index: { using: :gin }
      t.jsonb :details, default: {}
      t.integer :lock_version, default: 0
      t.index "lower(title)"
      t.check_constraint "price >= 0", name: "price_is_not_negative"
    end
  end
end
