// The query of the Node.js apps.
const mysql = require("mysql2/promise");

const pool = mysql.createPool({ host: "127.0.0.1", port: Number(process.env.DATABASE_PORT), user: "root", database: "shop" });

exports.queryStock = async () => {
  await pool.execute("SELECT SLEEP(0.05) FROM stock WHERE slug = ?", ["apple"]);
};
