require_relative "../config/environment"
require "rails/test_help"

class LibraryTest < ActiveSupport::TestCase
  fixtures :all

  test "fixtures refer to each other" do
    assert_equal books(:notes), Author.find_by!(name: "ADA").favorite
    assert_equal({ "Ada" => 12.5 }, Book.joins(:author).group("authors.name").sum(:price))
  end

  test "sequences continue behind the fixtures" do
    author = Author.create!(name: "Mary")
    author.books.create!(title: "Tides")
    assert_operator author.id, :>, authors(:ada).id
    assert_equal 1, author.reload.books_count
  end

  test "arrays and documents are searched" do
    assert_equal ["Notes"], Book.where("tags @> '{math}' AND details @> ?", { pages: 66 }.to_json).pluck(:title)
  end

  test "constraints hold after the fixtures are loaded" do
    assert_raises(ActiveRecord::InvalidForeignKey) { books(:notes).destroy! }
    assert_raises(ActiveRecord::RecordNotUnique) { Author.create!(name: "ada") }
    assert_raises(ActiveRecord::StatementInvalid) { books(:letters).update!(price: -1) }
    assert_equal 2, Book.count
  end

  test "rows are locked and upserted" do
    stale = Book.find(books(:notes).id)
    books(:notes).with_lock { books(:notes).update!(price: 1) }
    assert_raises(ActiveRecord::StaleObjectError) { stale.update!(price: 2) }
    Book.upsert({ id: stale.id, author_id: stale.author_id, title: "Sketch" })
    assert_equal "Sketch", stale.reload.title
  end
end
