class Author < ActiveRecord::Base
  has_many :books
  belongs_to :favorite, class_name: "Book", optional: true
end
